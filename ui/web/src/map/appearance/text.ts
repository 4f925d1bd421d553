/** Fonts of the map, and the widths of texts. */

const FONT = 'system-ui, -apple-system, "Segoe UI", Roboto, "Helvetica Neue", Arial, sans-serif';

/** Minimum font size. Smaller text cannot be read. */
export const TEXT_PX_MIN = 9;

/** Maximum number of texts that are stored for each font. When there are more, all are dropped. */
const TEXTS_MAX = 20_000;

/** The sizes are whole pixels, so that the browser can reuse its glyphs while the user zooms. */
const fontOf = (weight: number, size: number): string =>
  `${weight} ${Math.max(TEXT_PX_MIN, Math.floor(size))}px ${FONT}`;
export const labelFont = (size: number): string => fontOf(550, size);
export const minorFont = (size: number): string => fontOf(400, size * 0.9);

/** The part of a canvas that measures texts. */
type TextContext = Pick<CanvasRenderingContext2D, "font" | "measureText">;

interface Measured {
  text: string;
  /** In pixels. */
  width: number;
  /** The shorter forms of the text, by their number of characters. */
  cuts: Measured[];
}

/** By font and text. Measuring and cutting are slow, and each frame needs the same texts. */
const known = new Map<string, Map<string, Measured>>();

function measure(ctx: TextContext, font: string, text: string): Measured {
  ctx.font = font;
  return { text, width: ctx.measureText(text).width, cuts: [] };
}

function measureOnce(ctx: TextContext, font: string, text: string): Measured {
  let texts = known.get(font);
  if (!texts || texts.size > TEXTS_MAX) known.set(font, (texts = new Map<string, Measured>()));
  let measured = texts.get(text);
  if (!measured) texts.set(text, (measured = measure(ctx, font, text)));
  return measured;
}

/** The width of a text in pixels. May change the font of `ctx`. */
export function textWidth(ctx: TextContext, font: string, text: string): number {
  return measureOnce(ctx, font, text).width;
}

/** Cuts the middle of a text, so that it fits into `width`. The ends of names differ most. */
export function fitText(ctx: TextContext, font: string, text: string, width: number): string {
  const whole = measureOnce(ctx, font, text);
  if (whole.width <= width) return text;
  const cutTo = (length: number): Measured => (whole.cuts[length] ??= measure(ctx, font, cut(text, length)));
  let [low, high] = [1, Math.min(text.length, 80)];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (cutTo(middle).width <= width) low = middle;
    else high = middle - 1;
  }
  return cutTo(low).text;
}

/** The text with only `length` characters, from its beginning and its end. */
function cut(text: string, length: number): string {
  const chars = [...text];
  chars.splice(Math.ceil(length / 2), chars.length - length, "…");
  return chars.join("");
}
