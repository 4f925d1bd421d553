/** Draws the card of a folded group: its name, its size, and its troubles. It fills the place of a node and its label. */
import type { Bounds } from "../layout/geometry";
import { formatMetricShort } from "../../core/format";
import { alertText } from "../../core/model/status";
import { viewStrings } from "../../core/view-strings";
import { boundsOfCard, type SceneNode } from "../scene/elements";
import type { Frame } from "./frame";
import { fitText, labelFont, minorFont, TEXT_PX_MIN, textWidth } from "../appearance/text";

/** In pixels at zoom 1. */
const CORNER_RADIUS = 9;
const TITLE_PX = 15;
const NOTE_PX = 13;

/** Adds the outline of a card to the path, `gap` pixels outside of it. Returns the area of the card on the screen. */
export function traceCard({ ctx, zoom, onScreen }: Frame, item: SceneNode, gap = 0): Bounds {
  const bounds = boundsOfCard(item);
  const { x: left, y: top } = onScreen({ x: bounds.left, y: bounds.top });
  const { x: right, y: bottom } = onScreen({ x: bounds.right, y: bounds.bottom });
  const [width, height] = [right - left + 2 * gap, bottom - top + 2 * gap];
  ctx.roundRect(left - gap, top - gap, width, height, CORNER_RADIUS * zoom + gap);
  return { left, top, right, bottom };
}

/** Returns the parts of the screen that the cards cover. */
export function drawCards(frame: Frame): Bounds[] {
  const covered = frame.cards.map((item) => drawCard(frame, item));
  frame.ctx.globalAlpha = 1;
  return covered;
}

function drawCard(frame: Frame, item: SceneNode): Bounds {
  const { ctx, palette } = frame;
  const { status, level } = item;
  ctx.beginPath();
  const bounds = traceCard(frame, item);
  ctx.globalAlpha = item.presence;
  ctx.fillStyle = status.stale ? palette.background : palette.surface;
  ctx.fill();
  const alpha = item.presence * item.shade;
  if (level) {
    const height = level.level * (bounds.bottom - bounds.top);
    ctx.save();
    ctx.clip();
    ctx.globalAlpha = 0.16 * alpha;
    ctx.fillStyle = palette.neutral;
    ctx.fillRect(bounds.left, bounds.bottom - height, bounds.right - bounds.left, height);
    ctx.restore();
  }
  ctx.globalAlpha = alpha;
  ctx.strokeStyle = palette[status.alert || "edge"];
  ctx.lineWidth = 1;
  ctx.setLineDash(status.stale ? [4, 3] : []);
  ctx.stroke();
  ctx.setLineDash([]);
  drawTexts(frame, item, bounds);
  return bounds;
}

/** A small card has room only for its first lines. */
function drawTexts({ ctx, palette, zoom }: Frame, item: SceneNode, bounds: Bounds): void {
  const { node, status, level } = item;
  const sizeOf = (pixels: number): number => Math.max(TEXT_PX_MIN, pixels * Math.min(1, zoom));
  const note = level ? formatMetricShort(level.format, level.value) : node.labelMinor;
  const [titleSize, noteSize] = [sizeOf(TITLE_PX), sizeOf(NOTE_PX)];
  const lines = [
    { text: node.label, font: labelFont(titleSize), colour: status.stale ? palette.muted : palette.text },
    { text: note, font: minorFont(noteSize), colour: palette.muted },
    {
      text: status.stale ? viewStrings.silentFor(status.age) : alertText(node),
      font: minorFont(noteSize),
      colour: palette[status.alert || "warn"],
    },
  ];
  const room = bounds.right - bounds.left - 6;
  const pitch = 1.2 * titleSize;
  const shown = lines.filter(({ text }) => text !== "").slice(0, (bounds.bottom - bounds.top) / pitch);
  const first = (bounds.top + bounds.bottom - (shown.length - 1) * pitch) / 2 + 0.5;
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  shown.forEach(({ text, font, colour }, i) => {
    // Of "search: out of memory", the name says more than both ends.
    const short = textWidth(ctx, font, text) > room ? text.replace(/: .*/, "") : text;
    const fitted = fitText(ctx, font, short, room);
    ctx.font = font;
    ctx.fillStyle = colour;
    ctx.fillText(fitted, (bounds.left + bounds.right) / 2, first + i * pitch);
  });
}
