/**
 * The texts on the map: names below the nodes, and figures at the server's end of edges. They are placed in the order of their
 * importance. A text that would overlap an earlier one is left out.
 */
import { endDirection } from "../layout/curve";
import { GAP_X, overlap, type Bounds, type Point } from "../layout/geometry";
import { figureLabel, portsLabel } from "../appearance/edge-label";
import { sumOfStats, type EdgeStats } from "../../core/protocol/edges";
import { hasFigures } from "./draw-list";
import type { SceneEdge, SceneNode } from "../scene/elements";
import type { Frame } from "./frame";
import { fitText, labelFont, minorFont, TEXT_PX_MIN, textWidth } from "../appearance/text";

/** Font size at zoom 1, and of the name under the pointer. */
const LABEL_PX = 13;

/** A name may be this much wider than the layout has planned, because there is space between the nodes. */
const ENLARGED = 1.2;

/** Maximum width of a name on a small map, in pixels. There, a name may be wider than the place of its node. */
const SPARSE_WIDTH_MAX = 100;

/** Maximum width of the name under the pointer, in pixels. */
const POINTED_WIDTH_MAX = 360;

/** A name that is cut to less than this width says nothing. */
const CUT_WIDTH_MIN = 36;

/** The width of a label at zoom 1. */
export function labelWidth(ctx: CanvasRenderingContext2D, label: string): number {
  return textWidth(ctx, labelFont(LABEL_PX), label);
}

/** One line of text, and the part of the screen that it covers. */
export interface Label extends Bounds {
  text: string;
  font: string;
  colour: string;
  /** The node that decides the opacity and the background. */
  owner: SceneNode;
}

/** The labels to draw. None overlaps another one, or one of `taken`. */
export function layoutLabels(frame: Frame, taken: readonly Bounds[]): Label[] {
  const placed: Label[] = [];
  const place = (label: Label): boolean => {
    const isInWay = (other: Bounds): boolean => overlap(label, other);
    const isFree = !placed.some(isInWay) && !taken.some(isInWay);
    if (isFree) placed.push(label);
    return isFree;
  };
  const named = frame.labels.map((item) => linesOf(frame, item)).filter(({ names }) => names.some(place));
  for (const { seconds } of named) seconds.some(place);
  const shapes = frame.labelledEdges.length > 0 ? frame.nodes.map((item) => coreOf(frame, item)) : [];
  const placeBeside = (label: Label): boolean =>
    !shapes.some((shape) => overlap(label, shape)) && place(label);
  for (const arrow of arrowsOf(frame)) placesAt(frame, arrow).some(placeBeside);
  return placed;
}

export function drawLabels({ ctx, palette }: Frame, labels: readonly Label[]): void {
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  for (const { left, top, right, bottom, text, font, colour, owner } of labels) {
    ctx.globalAlpha = owner.presence * owner.shade;
    ctx.fillStyle = owner.area ? palette.area : palette.background;
    ctx.fillRect(left, top, right - left, bottom - top);
    ctx.font = font;
    ctx.fillStyle = colour;
    ctx.fillText(text, (left + right) / 2, (top + bottom) / 2 + 0.5);
  }
  ctx.globalAlpha = 1;
}

/** The ways to show the name of a node, the best first. There is a second line if the map is large or the node has a problem. */
function linesOf(
  { ctx, scene, zoom, radius, isSparse, palette, onScreen }: Frame,
  owner: SceneNode,
): { names: Label[]; seconds: Label[] } {
  const { status } = owner;
  const isPointedAt = owner.id === (scene.focus.hover ?? scene.focus.keyboard);
  const size = Math.min(14, Math.max(TEXT_PX_MIN, LABEL_PX * zoom * (hasFigures(radius) ? ENLARGED : 1)));
  const cell = (owner.width + GAP_X) * zoom - 3;
  const room = isPointedAt ? POINTED_WIDTH_MAX : isSparse ? SPARSE_WIDTH_MAX : cell;
  const { x, y } = onScreen(owner);
  const line = (whole: string, font: string, colour: string, top: number, width: number): Label => {
    const text = fitText(ctx, font, whole, width);
    const half = textWidth(ctx, font, text) / 2 + 1;
    return { text, font, colour, owner, left: x - half, right: x + half, top, bottom: top + size * 1.15 };
  };
  const isResting = status.runState !== "running" || status.stale !== null;
  const [colour, minorColour] = status.alert
    ? [palette[status.alert], palette[status.alert]]
    : [isResting ? palette.muted : palette.text, palette.muted];
  const top = y + Math.max(4, radius) * 1.16 + 2;
  // Small bold letters need too much room.
  const font = LABEL_PX * zoom < TEXT_PX_MIN - 1 && !isPointedAt ? minorFont(size) : labelFont(size);
  const name = line(owner.node.label, font, colour, top, room);
  const names = [name];
  if (isSparse && cell >= CUT_WIDTH_MIN) names.push(line(owner.node.label, font, colour, top, cell));
  if (owner.node.pseudo) names.push(line(owner.node.label, font, colour, name.bottom, room));
  const isUrgent = isPointedAt || (!isSparse && (isResting || status.isInTrouble));
  const { minor } = status;
  if (minor === "" || !(isUrgent || size > TEXT_PX_MIN)) return { names, seconds: [] };
  const width = isUrgent ? Math.max(room, SPARSE_WIDTH_MAX) : room;
  return { names, seconds: [line(minor, minorFont(size), minorColour, name.bottom, width)] };
}

/** The part of the screen that the glyph or logo of a node covers. */
function coreOf({ radius, onScreen }: Frame, item: SceneNode): Bounds {
  const { x, y } = onScreen(item);
  const half = 0.7 * radius;
  return { left: x - half, right: x + half, top: y - half, bottom: y + half };
}

function tipOf({ curve }: SceneEdge): Point {
  return { x: curve.at(-2) ?? 0, y: curve.at(-1) ?? 0 };
}

/** Edges that end at the same point have one arrow. This is one of them, with the statistics of all. */
interface Arrow {
  edge: SceneEdge;
  stats: EdgeStats;
}

function arrowsOf({ labelledEdges }: Frame): Iterable<Arrow> {
  const arrows = new Map<string, Arrow>();
  for (const edge of labelledEdges) {
    if (!edge.stats) continue;
    const { x, y } = tipOf(edge);
    const key = `${Math.round(x)},${Math.round(y)}`;
    const others = arrows.get(key)?.stats;
    arrows.set(key, { edge, stats: others ? sumOfStats(others, edge.stats) : edge.stats });
  }
  return arrows.values();
}

/** The two possible labels of an arrow: one at each side of its line. */
function placesAt(
  { ctx, scene, palette, zoom, showsPorts, onScreen }: Frame,
  { edge, stats }: Arrow,
): Label[] {
  const { text, colour } = showsPorts || scene.isHighlighted(edge) ? portsLabel(stats) : figureLabel(stats);
  if (text === "") return [];
  const size = Math.min(LABEL_PX, Math.max(10, 11 * zoom));
  const font = minorFont(size);
  const [halfWidth, halfHeight] = [textWidth(ctx, font, text) / 2 + 1, size / 2];
  const tip = onScreen(tipOf(edge));
  const towards = endDirection(edge.curve);
  // A loop is above its arrow.
  return (edge.from === edge.to ? [-1] : [1, -1]).map((side) => {
    const x = tip.x + (side * Math.abs(towards.y) - towards.x) * (halfWidth + 5);
    const y = tip.y - (side * Math.abs(towards.x) + towards.y / 2) * (halfHeight + 4);
    return {
      text,
      font,
      colour: palette[scene.isHighlighted(edge) ? "accent" : colour],
      owner: edge.to,
      left: x - halfWidth,
      right: x + halfWidth,
      top: y - halfHeight,
      bottom: y + halfHeight,
    };
  });
}
