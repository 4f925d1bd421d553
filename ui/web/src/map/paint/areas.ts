/** Draws the boxes around nodes. */
import type { Bounds } from "../layout/geometry";
import type { SceneArea } from "../scene/elements";
import type { Frame } from "./frame";
import { fitText, labelFont, minorFont, TEXT_PX_MIN, textWidth } from "../appearance/text";

const CORNER_RADIUS = 10;

/** Font size of titles in pixels. */
const TITLE_PX = 12;

/** Height of the part of a box that its title is in, in map units. */
export const TITLE_HEIGHT = 34;

/** Minimum width of a box with a title, in pixels. It has room for four characters. */
const TITLED_WIDTH_MIN = 26;

/** Distance between the title and the text after it. */
const NOTE_GAP = 6;

/** Distance between the title and the border in pixels, at zoom 1. */
const TITLE_INSET = 12;

/** Draws the backgrounds and the borders. Tiny boxes are plain rectangles, because there can be a thousand of them. */
export function drawAreas(frame: Frame): void {
  const { ctx, palette, zoom } = frame;
  ctx.strokeStyle = palette.areaLine;
  ctx.lineWidth = 1;
  ctx.fillStyle = palette.area;
  for (const area of frame.areas) {
    const { left, top, right, bottom } = boundsOnScreen(frame, area);
    const width = right - left;
    const height = bottom - top;
    if (frame.detail === "dots") {
      ctx.fillRect(left, top, width, height);
      ctx.strokeRect(left + 0.5, top + 0.5, width - 1, height - 1);
      continue;
    }
    ctx.beginPath();
    ctx.roundRect(left + 0.5, top + 0.5, width, height, CORNER_RADIUS * Math.min(1, Math.max(0.5, zoom)));
    ctx.fill();
    ctx.stroke();
  }
}

/** Draws the titles, with their hosts. Returns the parts of the screen that they cover. */
export function drawTitles(frame: Frame): Bounds[] {
  const { ctx, palette, zoom } = frame;
  const inset = Math.max(2, TITLE_INSET * Math.min(1, zoom));
  const size = Math.min(TITLE_PX, Math.max(TEXT_PX_MIN, 24 * zoom));
  const [font, noteFont] = [labelFont(size), minorFont(size)];
  ctx.textBaseline = "middle";
  ctx.textAlign = "left";
  return frame.areas.flatMap((area) => {
    const { left, top, right } = boundsOnScreen(frame, area);
    if (right - left < TITLED_WIDTH_MIN) return [];
    const y = top + Math.max(size * 0.75, (TITLE_HEIGHT / 2) * zoom);
    const room = right - left - 2 * inset;
    const title = fitText(ctx, font, area.title, room);
    const used = textWidth(ctx, font, title) + NOTE_GAP;
    const note = area.host;
    const withNote = used + textWidth(ctx, noteFont, note);
    const hasNote = withNote <= room;
    const width = hasNote ? withNote : used - NOTE_GAP;
    // Lines avoid the title, but on a small map it is larger than its place.
    ctx.fillStyle = palette.area;
    ctx.fillRect(left + inset, y - size / 2, width, size);
    ctx.font = font;
    ctx.fillStyle = palette.text;
    ctx.fillText(title, left + inset, y);
    if (hasNote) {
      ctx.font = noteFont;
      ctx.fillStyle = palette.muted;
      ctx.fillText(note, left + inset + used, y);
    }
    return [{ left, right: left + inset + width + NOTE_GAP, top, bottom: y + size / 2 }];
  });
}

export function boundsOnScreen({ onScreen }: Frame, { bounds }: SceneArea): Bounds {
  const low = onScreen({ x: bounds.left, y: bounds.top });
  const high = onScreen({ x: bounds.right, y: bounds.bottom });
  return {
    left: Math.round(low.x),
    top: Math.round(low.y),
    right: Math.round(high.x),
    bottom: Math.round(high.y),
  };
}
