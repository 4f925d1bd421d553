/** Draws one frame of the map, from the back to the front. */
import { drawAreas, drawTitles } from "./areas";
import type { SceneNode } from "../scene/elements";
import type { Frame } from "./frame";
import { drawCards, traceCard } from "./group-cards";
import { drawLabels, layoutLabels } from "./labels";
import { drawHighlightedLines, drawLines } from "./lines";
import { drawMarks, metricOf } from "./marks";
import { colourOf, drawNode, nodeStyleOf, type Sprites } from "./nodes";
import { trace } from "../appearance/shapes";

/** Maximum number of search results with a ring. */
const RINGS_MAX = 300;

export function paint(frame: Frame, sprites: Sprites): void {
  const { ctx, ratio } = frame;
  ctx.setTransform(ratio, 0, 0, ratio, 0, 0);
  ctx.fillStyle = frame.palette.background;
  ctx.fillRect(0, 0, ctx.canvas.width / ratio, ctx.canvas.height / ratio);
  drawAreas(frame);
  drawLines(frame);
  drawHighlightedLines(frame);
  frame.changeLayer?.drawEdges(frame);
  if (frame.detail === "dots") drawDots(frame);
  else drawNodes(frame, sprites);
  const cards = drawCards(frame);
  drawRings(frame);
  const taken = drawTitles(frame).concat(cards);
  const labels = layoutLabels(frame, taken);
  drawLabels(frame, labels);
  drawMarks(frame);
  frame.changeLayer?.drawSymbols(frame, [...taken, ...labels]);
}

/** Draws nodes as small squares. They are grouped by colour, because changing the colour of a canvas is slow. */
function drawDots(frame: Frame): void {
  const { ctx, palette, onScreen } = frame;
  const side = Math.max(2, Math.round(frame.radius * 1.6));
  const byColour = new Map<string, SceneNode[]>();
  for (const item of frame.nodes) {
    const colour = colourOf(item, palette);
    if (!byColour.get(colour)?.push(item)) byColour.set(colour, [item]);
  }
  ctx.lineWidth = 1;
  for (const [colour, items] of byColour) {
    ctx.fillStyle = ctx.strokeStyle = colour;
    for (const item of items) {
      const { x, y } = onScreen(item);
      const [left, top] = [Math.round(x - side / 2), Math.round(y - side / 2)];
      ctx.globalAlpha = item.shade * item.presence * strengthOfDot(frame, item);
      if (item.status.stale) ctx.strokeRect(left + 0.5, top + 0.5, side - 1, side - 1);
      else ctx.fillRect(left, top, side, side);
      // A frame shows the trouble to people who do not see red.
      if (item.status.isInTrouble) ctx.strokeRect(left - 2.5, top - 2.5, side + 5, side + 5);
    }
  }
  ctx.globalAlpha = 1;
}

/** A dot has no room for a fill level, so its opacity shows the level. */
function strengthOfDot({ scene }: Frame, { level, status }: SceneNode): number {
  if (scene.metric) return 0.2 + 0.8 * (level?.level ?? 0);
  return status.runState === "running" ? 1 : 0.45;
}

function drawNodes(frame: Frame, sprites: Sprites): void {
  const { ctx, palette, ratio } = frame;
  for (const item of frame.nodes) {
    const { x, y } = frame.onScreen(item);
    const style = nodeStyleOf(item, palette);
    // A value takes the place of the glyph.
    if (metricOf(item, frame.radius)) style.level = Math.max(0, style.level);
    const radius = frame.radius * (item.gone ? 1 : 1 - 0.3 * (1 - item.presence) ** 3);
    if (frame.detail === "sprites") sprites.draw(ctx, style, palette, x, y, radius, ratio);
    else drawNode(ctx, style, palette, x, y, radius);
  }
  ctx.globalAlpha = 1;
}

function drawRings(frame: Frame): void {
  const { ctx, scene, palette, radius, onScreen } = frame;
  const ring = (id: string | null | undefined, colour: string, width: number, gap: number): void => {
    const item = scene.items.get(id ?? "");
    if (!item || item.gone) return;
    const { x, y } = onScreen(item);
    ctx.strokeStyle = colour;
    ctx.lineWidth = width;
    ctx.beginPath();
    if (item.isCard) traceCard(frame, item, gap - 1);
    else
      trace(
        ctx,
        item.outline.shape,
        x,
        y - (item.status.stack ? radius * 0.15 : 0),
        Math.max(radius, 3) + gap,
      );
    ctx.stroke();
  };
  const { found, hover, selected, keyboard, centres, path } = scene.focus;
  if (found && found.size <= RINGS_MAX) for (const id of found) ring(id, palette.found, 2, 4);
  ctx.globalAlpha = 0.35;
  for (const id of centres) ring(id, palette.accent, 5, 5);
  ring(hover, palette.accent, 4, 4);
  ring(selected, palette.accent, 5, 5);
  ctx.globalAlpha = 1;
  ring(keyboard, palette.accent, 2.5, 8);
  const ends = [scene.hoverEdge, scene.selectedEdge].flatMap((edge) => [edge?.from.id, edge?.to.id]);
  for (const id of [selected, path.at(-1), ...ends]) ring(id, palette.accent, 2, 4);
}
