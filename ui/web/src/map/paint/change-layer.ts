/**
 * Draws what is new, gone, changed or missing. Each mark has its own colour, shape and symbol, so that colour-blind people can
 * distinguish them. The page loads this file when it has the first marks.
 */
import { overlap, type Bounds, type Point } from "../layout/geometry";
import { edgeKey } from "../../core/protocol/ids";
import { AFFECTED, type ChangeMark, type ChangeMarks } from "../../core/model/change-marks";
import type { SceneNode } from "../scene/elements";
import type { ChangeLayer, Frame } from "./frame";
import { drawCurves } from "./lines";
import { MarkedEdges, pointAlong, type MarkedEdge } from "./marked-edges";
import type { Palette } from "../appearance/palette";
import { trace } from "../appearance/shapes";
import { labelFont, textWidth } from "../appearance/text";

/** If more nodes or edges with marks are visible, they are drawn as dots and hairlines. More symbols would be too slow. */
const DETAILED_MAX = 200;

/** Half the width of a symbol, in pixels. */
const SYMBOL_PX = 7;

/** Font size of the reason on a failing edge. */
const REASON_PX = 11;

/** If the radius of nodes is smaller, in pixels, a reason would hide its edge and the labels near it. */
const REASON_RADIUS = 16;

/** The places of a reason or a symbol, as shares of the length of its edge. The first free one is taken. */
const SHARES = [0.5, 0.65, 0.35, 0.8, 0.2];

/** Opacity of the marked edges outside the focus. */
const PALE_ALPHA = 0.3;

const LINES: Readonly<Record<ChangeMark, { alpha: number; width: number; dashes: number[] }>> = {
  new: { alpha: 1, width: 2, dashes: [] },
  changed: { alpha: 1, width: 2, dashes: [] },
  gone: { alpha: 0.55, width: 1.6, dashes: [2, 3] },
  missing: { alpha: 1, width: 2, dashes: [7, 5] },
};
const MARKS = Object.keys(LINES) as ChangeMark[];

/** The ids in `marks` are those of the nodes on the map: see `foldMarks`. */
export function changeLayer(marks: ChangeMarks): ChangeLayer {
  const edges = new MarkedEdges(marks.edges);
  return {
    ...marks,
    drawEdges: (frame) => drawEdges(frame, visibleEdges(frame, edges)),
    drawSymbols: (frame, texts) => {
      drawEdgeSymbols(frame, visibleEdges(frame, edges), marks, texts);
      drawNodes(frame, marks);
    },
  };
}

function visibleEdges(frame: Frame, edges: MarkedEdges): MarkedEdge[] {
  return edges
    .on(frame.scene)
    .filter(({ box }) => isVisible(frame, { x: box.left, y: box.top }, { x: box.right, y: box.bottom }));
}

/** Whether the screen shows a part of the rectangle between two map positions. */
function isVisible({ ctx, ratio, radius, onScreen }: Frame, topLeft: Point, bottomRight: Point): boolean {
  const [low, high] = [onScreen(topLeft), onScreen(bottomRight)];
  const margin = radius + 2 * SYMBOL_PX;
  const [width, height] = [ctx.canvas.width / ratio, ctx.canvas.height / ratio];
  return Math.min(high.x, high.y, width - low.x, height - low.y) > -margin;
}

/** A missing edge leads to no neighbour, so one end in the focus is enough. */
function isPale({ scene }: Frame, { from, to }: MarkedEdge): boolean {
  const { nodes } = scene.emphasis;
  return nodes.size > 0 && !nodes.has(from.id) && !nodes.has(to.id);
}

function drawEdges(frame: Frame, edges: readonly MarkedEdge[]): void {
  const isDetailed = edges.length <= DETAILED_MAX;
  for (const mark of MARKS) {
    for (const pale of [true, false]) {
      const same = edges.filter((edge) => edge.mark === mark && isPale(frame, edge) === pale);
      const { alpha, width, dashes } = LINES[mark];
      drawCurves(frame, same, {
        colour: colourOf(mark, frame.palette),
        alpha: pale ? PALE_ALPHA * alpha : alpha,
        width: isDetailed ? width : 1,
        dashes: isDetailed ? dashes : [],
        arrows: isDetailed && frame.detail !== "dots" ? "filled" : "none",
      });
    }
  }
}

/** Marks each edge with the reason of its failure, or else with a symbol. Both avoid `texts`. */
function drawEdgeSymbols(
  frame: Frame,
  edges: readonly MarkedEdge[],
  { reasons }: ChangeMarks,
  texts: readonly Bounds[],
): void {
  if (edges.length > DETAILED_MAX || frame.isSparse) return;
  const { ctx, scene, zoom, radius } = frame;
  const taken = [...texts];
  const place = ({ curve }: MarkedEdge, width: number, height: number): Bounds | undefined => {
    for (const share of SHARES) {
      const point = pointAlong(curve, share);
      const { x, y } = frame.onScreen(point);
      const bounds = {
        left: x - width / 2,
        right: x + width / 2,
        top: y - height / 2,
        bottom: y + height / 2,
      };
      const hitsNode = [-0.5, 0.5].some((side) =>
        scene.hit({ ...point, x: point.x + (side * width) / zoom }, 0),
      );
      if (hitsNode || taken.some((other) => overlap(bounds, other))) continue;
      taken.push(bounds);
      return bounds;
    }
    return undefined;
  };
  for (const edge of edges.filter((one) => !isPale(frame, one))) {
    const failure = reasons?.get(edgeKey(edge.from.id, edge.to.id));
    if (failure === AFFECTED) continue;
    const reason = radius < REASON_RADIUS ? undefined : failure;
    const ofReason =
      reason && place(edge, textWidth(ctx, labelFont(REASON_PX), reason) + REASON_PX, REASON_PX + 4);
    const ofSymbol = !ofReason && place(edge, 2 * SYMBOL_PX, 2 * SYMBOL_PX);
    if (ofReason) drawReason(frame, reason, ofReason);
    if (ofSymbol)
      drawSymbol(
        frame,
        edge.mark,
        { x: ofSymbol.left + SYMBOL_PX, y: ofSymbol.top + SYMBOL_PX },
        0.85 * SYMBOL_PX,
      );
  }
}

function drawReason({ ctx, palette }: Frame, reason: string, { left, top, right, bottom }: Bounds): void {
  ctx.beginPath();
  ctx.roundRect(left, top, right - left, bottom - top, (bottom - top) / 2);
  ctx.fillStyle = palette.danger;
  ctx.fill();
  ctx.font = labelFont(REASON_PX);
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  ctx.fillStyle = palette.surface;
  ctx.fillText(reason, (left + right) / 2, (top + bottom) / 2);
}

function drawNodes(frame: Frame, marks: ChangeMarks): void {
  const { ctx, scene, palette, radius } = frame;
  const visible = [...marks.nodes].flatMap(([id, mark]) => {
    const item = scene.items.get(id);
    return item && !item.gone && isVisible(frame, item, item) ? [{ item, mark }] : [];
  });
  for (const { item, mark } of visible) {
    const at = frame.onScreen(item);
    const isOutside = scene.emphasis.nodes.size > 0 && !scene.emphasis.nodes.has(item.id);
    ctx.globalAlpha = item.presence * (isOutside ? PALE_ALPHA : 1);
    if (visible.length > DETAILED_MAX) {
      ctx.fillStyle = colourOf(mark, palette);
      ctx.fillRect(Math.round(at.x - 0.8 * radius) - 2, Math.round(at.y - 0.8 * radius) - 2, 5, 5);
    } else if (item.isCard)
      drawSymbol(frame, mark, { x: at.x - item.halfWidth * frame.zoom, y: at.y - radius }, SYMBOL_PX);
    else if (frame.detail === "dots") drawSymbol(frame, mark, at, 0.7 * SYMBOL_PX);
    else drawOnShape(frame, item, mark, at);
  }
  ctx.globalAlpha = 1;
}

/** A glow around the shape, and the symbol at its upper left. A node in trouble has its badge there, so the symbol is below it. */
function drawOnShape(frame: Frame, item: SceneNode, mark: ChangeMark, { x, y }: Point): void {
  const { ctx, radius } = frame;
  const alpha = ctx.globalAlpha;
  ctx.globalAlpha = alpha * 0.3;
  ctx.strokeStyle = colourOf(mark, frame.palette);
  ctx.lineWidth = 4;
  ctx.beginPath();
  trace(ctx, item.outline.shape, x, y - (item.status.stack ? radius * 0.15 : 0), radius + 4);
  ctx.stroke();
  ctx.globalAlpha = alpha;
  const at = { x: x - 0.85 * radius, y: y - 0.75 * radius + (item.status.isInTrouble ? 2 * SYMBOL_PX : 0) };
  drawSymbol(frame, mark, at, Math.min(SYMBOL_PX, Math.max(5, 0.55 * radius)));
}

/** A plus in a circle, a minus in a square, a wave in a diamond, or a cross in a square. `size` is half the width. */
function drawSymbol({ ctx, palette }: Frame, mark: ChangeMark, { x, y }: Point, size: number): void {
  const path = (...points: number[]): void => {
    for (let i = 0; i + 1 < points.length; i += 2)
      ctx[i === 0 ? "moveTo" : "lineTo"](x + size * (points[i] ?? 0), y + size * (points[i + 1] ?? 0));
  };
  ctx.lineCap = ctx.lineJoin = "round";
  ctx.beginPath();
  if (mark === "new") ctx.arc(x, y, size, 0, 2 * Math.PI);
  else if (mark === "changed") path(0, -1.25, 1.25, 0, 0, 1.25, -1.25, 0, 0, -1.25);
  else ctx.roundRect(x - 0.9 * size, y - 0.9 * size, 1.8 * size, 1.8 * size, 0.3 * size);
  ctx.strokeStyle = palette.surface;
  ctx.lineWidth = 2.5;
  ctx.stroke();
  ctx.fillStyle = colourOf(mark, palette);
  ctx.fill();
  ctx.beginPath();
  if (mark === "new" || mark === "gone") path(-0.5, 0, 0.5, 0);
  if (mark === "new") path(0, -0.5, 0, 0.5);
  if (mark === "changed") path(-0.55, 0.15, -0.2, -0.2, 0.2, 0.2, 0.55, -0.15);
  if (mark === "missing") for (const side of [-0.38, 0.38]) path(side, -0.38, -side, 0.38);
  ctx.lineWidth = 1.5;
  ctx.stroke();
}

function colourOf(mark: ChangeMark, palette: Palette): string {
  return mark === "new" ? palette.added : mark === "changed" ? palette.warn : palette.danger;
}
