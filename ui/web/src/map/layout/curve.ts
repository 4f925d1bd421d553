/**
 * Computes the curves of edges. They are cubic Bézier curves. Usually they lead from the bottom of the client to the top of the
 * server's shape. The first two numbers of a curve are `x, y` of its start. Then each segment has six numbers: `x, y` of its two
 * control points and of its end. The last segment ends a little before the shape, to leave room for the arrow.
 */
import { FOOT, LAYER_PITCH, NODE_RADIUS, type Anchor, type Bounds, type Point } from "./geometry";

/** Distance between the curve and the shapes at its start and end, in map units. */
const START_GAP = 2;
const END_GAP = 7;

/** If the vertical distance between two nodes is at most this, the edge leaves and enters their shapes at the side. */
const LEVEL = 60;

/**
 * Edges that lead upwards or to the left are shifted sideways by this distance. So they do not cover the edge in the other
 * direction.
 */
const BACKWARD_SHIFT = 11;

/** A place where edges touch a node. */
export interface Port {
  point: Point;
  /** The direction away from the node. */
  out: Point;
}

export type Side = "top" | "bottom" | "left" | "right";

/** The sides at which a direct edge leaves the client and enters the server. */
function sidesOf(from: Point, to: Point): [Side, Side] {
  if (to.y - from.y > LEVEL) return ["bottom", "top"];
  if (from.y - to.y > LEVEL) return ["top", "bottom"];
  return to.x >= from.x ? ["right", "left"] : ["left", "right"];
}

/** The port of a node for an edge that begins (`start`) or ends there. */
export function portOf({ x, y, halfWidth = NODE_RADIUS }: Anchor, side: Side, isStart: boolean): Port {
  const reach = (side === "top" ? NODE_RADIUS : halfWidth) + (isStart ? START_GAP : END_GAP);
  const isBackward = side === (isStart ? "top" : "bottom") || side === (isStart ? "left" : "right");
  const shift = isBackward ? BACKWARD_SHIFT : 0;
  switch (side) {
    case "top":
      return { point: { x: x + shift, y: y - reach }, out: { x: 0, y: -1 } };
    case "bottom":
      // The label is between the shape and the edge.
      return { point: { x: x + shift, y: y + FOOT + (isStart ? 0 : END_GAP) }, out: { x: 0, y: 1 } };
    case "left":
      return { point: { x: x - reach, y: y + shift }, out: { x: -1, y: 0 } };
    case "right":
      return { point: { x: x + reach, y: y + shift }, out: { x: 1, y: 0 } };
    default:
      return side satisfies never;
  }
}

/** The curve of an edge between two nodes with nothing in between. */
export function directCurve(from: Anchor, to: Anchor): Float64Array {
  const [leave, enter] = sidesOf(from, to);
  return smoothCurve(portOf(from, leave, true), portOf(to, enter, false));
}

/** The curve of an edge that skips layers. It passes them on a vertical line at `x`. */
export function laneCurve(from: Point, x: number, to: Point): Float64Array {
  const first = directCurve(from, { x, y: from.y + LAYER_PITCH });
  const last = directCurve({ x, y: to.y - LAYER_PITCH }, to);
  return Float64Array.of(...first, x, num(first, 7), x, num(last, 1), ...last);
}

/** A curve that leaves and enters the nodes at right angles to their sides. */
function smoothCurve(start: Port, end: Port): Float64Array {
  const [a, b] = [start.point, end.point];
  const reach = handle(a, b, start.out);
  const back = handle(a, b, end.out);
  return Float64Array.from([
    ...[a.x, a.y],
    ...[a.x + start.out.x * reach, a.y + start.out.y * reach],
    ...[b.x + end.out.x * back, b.y + end.out.y * back],
    ...[b.x, b.y],
  ]);
}

/** Distance from a corner at which its rounding begins. It is so short that the curve stays outside of what the corner avoids. */
const ROUNDING = 14;

/** A line through `corners`, with round corners. */
export function roundedCurve(start: Port, corners: readonly Point[], end: Port): Float64Array {
  const numbers = [start.point.x, start.point.y];
  let from = start.point;
  const line = (to: Point): void => {
    const [dx, dy] = [(to.x - from.x) / 3, (to.y - from.y) / 3];
    numbers.push(from.x + dx, from.y + dy, to.x - dx, to.y - dy, to.x, to.y);
    from = to;
  };
  const path = [start.point, ...corners, end.point];
  corners.forEach((corner, i) => {
    const [before, after] = [path[i] ?? corner, path[i + 2] ?? corner];
    line(towards(corner, before));
    const to = towards(corner, after);
    const third = (end: Point): [number, number] => [
      corner.x + (end.x - corner.x) / 3,
      corner.y + (end.y - corner.y) / 3,
    ];
    numbers.push(...third(from), ...third(to), to.x, to.y);
    from = to;
  });
  line(end.point);
  return Float64Array.from(numbers);
}

/** The point on the way from `corner` to `other` where the rounding begins. */
function towards(corner: Point, other: Point): Point {
  const length = Math.hypot(other.x - corner.x, other.y - corner.y) || 1;
  const share = Math.min(ROUNDING, length / 2) / length;
  return { x: corner.x + (other.x - corner.x) * share, y: corner.y + (other.y - corner.y) * share };
}

/**
 * Shape of an edge from a node to itself: the angles at which it leaves and enters the node, in radians, and the distance
 * between each end and its control point.
 */
const LOOP = { out: -1.15, back: -0.2, reach: 46 };

/** The curve of an edge from a node to itself: a small loop at the upper right of the shape. */
export function loopCurve(at: Point): Float64Array {
  const on = (angle: number, distance: number): [number, number] => [
    at.x + Math.cos(angle) * distance,
    at.y + Math.sin(angle) * distance,
  ];
  const start = NODE_RADIUS + START_GAP;
  const end = NODE_RADIUS + END_GAP;
  return Float64Array.from([
    ...on(LOOP.out, start),
    ...on(LOOP.out, start + LOOP.reach),
    ...on(LOOP.back, end + LOOP.reach),
    ...on(LOOP.back, end),
  ]);
}

/** The direction at the end of a curve, as a unit vector. The arrow points in this direction. */
export function endDirection(curve: Float64Array): Point {
  const n = curve.length;
  return unit({ x: num(curve, n - 2) - num(curve, n - 4), y: num(curve, n - 1) - num(curve, n - 3) });
}

/** Points along a curve, including its start and end. */
export function sample(curve: Float64Array, perSegment = SAMPLES): Point[] {
  const points: Point[] = [{ x: num(curve, 0), y: num(curve, 1) }];
  for (let i = 2; i + 5 < curve.length; i += 6) {
    for (let step = 1; step <= perSegment; step++) points.push(pointOn(curve, i, step / perSegment));
  }
  return points;
}

/** The smallest area with all ends and control points of a curve. The curve is inside it. */
export function boundsOf(curve: Float64Array): Bounds {
  let [left, top, right, bottom] = [Infinity, Infinity, -Infinity, -Infinity];
  for (let i = 0; i + 1 < curve.length; i += 2) {
    const [x, y] = [num(curve, i), num(curve, i + 1)];
    left = Math.min(left, x);
    right = Math.max(right, x);
    top = Math.min(top, y);
    bottom = Math.max(bottom, y);
  }
  return { left, top, right, bottom };
}

/** The distance from (x, y) to a curve, or `Infinity` if it is more than `within`. Does not allocate memory. */
export function distanceTo(curve: Float64Array, x: number, y: number, within: number): number {
  let nearest = Infinity;
  for (let i = 2; i + 5 < curve.length; i += 6) {
    if (!nearPiece(curve, i, x, y, within)) continue;
    let fromX = num(curve, i - 2);
    let fromY = num(curve, i - 1);
    for (let step = 1; step <= SAMPLES; step++) {
      const t = step / SAMPLES;
      const toX = along(curve, i, t);
      const toY = along(curve, i + 1, t);
      nearest = Math.min(nearest, toSegment(x, y, fromX, fromY, toX, toY));
      fromX = toX;
      fromY = toY;
    }
  }
  return nearest <= within ? nearest : Infinity;
}

/**
 * Whether a point is at most `within` away from the bounding box of a segment's ends and control points. The whole segment
 * is inside that box.
 */
function nearPiece(curve: Float64Array, i: number, x: number, y: number, within: number): boolean {
  return nearSpan(curve, i, x, within) && nearSpan(curve, i + 1, y, within);
}

function nearSpan(curve: Float64Array, k: number, at: number, within: number): boolean {
  const a = num(curve, k - 2);
  const b = num(curve, k);
  const c = num(curve, k + 2);
  const d = num(curve, k + 4);
  return at >= Math.min(a, b, c, d) - within && at <= Math.max(a, b, c, d) + within;
}

function toSegment(x: number, y: number, ax: number, ay: number, bx: number, by: number): number {
  const dx = bx - ax;
  const dy = by - ay;
  const length = dx * dx + dy * dy;
  const t = length === 0 ? 0 : Math.min(1, Math.max(0, ((x - ax) * dx + (y - ay) * dy) / length));
  return Math.hypot(x - ax - t * dx, y - ay - t * dy);
}

/** Number of sample points per segment. Their distance is less than the width of a node, except on very long segments. */
const SAMPLES = 12;

/** The point at `t` (0 to 1) on the segment whose first control point has its x at index `i`. */
function pointOn(curve: Float64Array, i: number, t: number): Point {
  return { x: along(curve, i, t), y: along(curve, i + 1, t) };
}

/** The x or y of the point at `t` on a segment. `k` is the index of the x or y of the segment's first control point. */
function along(curve: Float64Array, k: number, t: number): number {
  const u = 1 - t;
  return (
    u * u * u * num(curve, k - 2) +
    3 * u * u * t * num(curve, k) +
    3 * u * t * t * num(curve, k + 2) +
    t * t * t * num(curve, k + 4)
  );
}

const DOWN: Point = { x: 0, y: 1 };

/**
 * Distance between an end of the segment from `a` to `b` and its control point. `along` is the direction of the curve at
 * this end. The result is half the length of the segment in this direction, with a minimum that avoids sharp bends.
 */
function handle(a: Point, b: Point, along: Point): number {
  const forward = Math.abs((b.x - a.x) * along.x + (b.y - a.y) * along.y);
  return Math.max(forward * 0.5, Math.min(45, Math.hypot(b.x - a.x, b.y - a.y) * 0.2));
}

function unit(vector: Point): Point {
  const length = Math.hypot(vector.x, vector.y);
  return length > 0 ? { x: vector.x / length, y: vector.y / length } : DOWN;
}

function num(list: Float64Array, index: number): number {
  return list[index] ?? 0;
}
