/** Fonts of the map, and the widths of texts. */

const FONT = 'system-ui, -apple-system, "Segoe UI", Roboto, "Helvetica Neue", Arial, sans-serif';

/** Minimum font size. Smaller text cannot be read. */
export const TEXT_PX_MIN = 9;

/** Maximum number of stored widths for each font. When there are more, all are dropped. */
const WIDTHS_MAX = 20_000;

/** The sizes are whole pixels, so that the browser can reuse its glyphs while the user zooms. */
const fontOf = (weight: number, size: number): string =>
  `${weight} ${Math.max(TEXT_PX_MIN, Math.floor(size))}px ${FONT}`;
export const labelFont = (size: number): string => fontOf(550, size);
export const minorFont = (size: number): string => fontOf(400, size * 0.9);

/** Widths by font and text. Measuring is slow, and each frame needs the same widths. */
const widths = new Map<string, Map<string, number>>();

/** The width of a text in pixels. May change the font of `ctx`. */
export function textWidth(ctx: CanvasRenderingContext2D, font: string, text: string): number {
  let known = widths.get(font);
  if (!known || known.size > WIDTHS_MAX) widths.set(font, (known = new Map<string, number>()));
  let width = known.get(text);
  if (width === undefined) {
    ctx.font = font;
    known.set(text, (width = ctx.measureText(text).width));
  }
  return width;
}

/** Cuts the middle of a text, so that it fits into `width`. The ends of names differ most. */
export function fitText(ctx: CanvasRenderingContext2D, font: string, text: string, width: number): string {
  if (textWidth(ctx, font, text) <= width) return text;
  let [low, high] = [1, Math.min(text.length, 80)];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (textWidth(ctx, font, cut(text, middle)) <= width) low = middle;
    else high = middle - 1;
  }
  return cut(text, low);
}

/** The text with only `length` characters, from its beginning and its end. */
function cut(text: string, length: number): string {
  const chars = [...text];
  chars.splice(Math.ceil(length / 2), chars.length - length, "…");
  return chars.join("");
}
