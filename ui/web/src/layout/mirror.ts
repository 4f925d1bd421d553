/** Turns each box towards its neighbours: mirrors its nodes if this improves the edges to other boxes. */
import type { Block } from "./blocks";
import { at, type IndexGraph, type Point } from "./geometry";

/** Maximum number of edges. The time grows with the square of this number. */
const EDGES_MAX = 400;

/** A crossing is as bad as this additional length of an edge. */
const CROSSING_LENGTH = 100;

const ROUNDS = 2;

/** An edge as a straight line. */
interface Line {
  from: Point;
  to: Point;
}

/** Changes the points of `map`. `boxes` are the blocks that it was made of. */
export function mirrorBoxes(graph: IndexGraph, map: Block, boxes: readonly Block[]): void {
  if (graph.edges.length > EDGES_MAX) return;
  const points: Point[] = [];
  map.members.forEach((vertex, i) => (points[vertex] = at(map.points, i)));
  const lines = graph.edges.flatMap(([a, b]) =>
    points[a] && points[b] ? { from: points[a], to: points[b] } : [],
  );
  for (let round = 0; round < ROUNDS; round++) {
    for (const box of boxes) {
      const inside = box.members.map((vertex) => at(points, vertex));
      const own = lines.filter(({ from, to }) => inside.includes(from) !== inside.includes(to));
      const before = costOf(own, lines);
      mirror(box, inside);
      if (costOf(own, lines) >= before) mirror(box, inside);
    }
  }
}

/** Mirrors the points of a box, and the same points on the map. */
function mirror({ points, width }: Block, onMap: readonly Point[]): void {
  points.forEach((point, i) => {
    at(onMap, i).x += width - 2 * point.x;
    point.x = width - point.x;
  });
}

function costOf(own: readonly Line[], all: readonly Line[]): number {
  let cost = 0;
  for (const line of own) {
    cost += Math.abs(line.from.x - line.to.x);
    cost += CROSSING_LENGTH * all.filter((other) => separates(line, other) && separates(other, line)).length;
  }
  return cost;
}

/** Whether the ends of `other` are on different sides of a line. */
function separates({ from, to }: Line, other: Line): boolean {
  const dx = to.x - from.x;
  const dy = to.y - from.y;
  const first = dx * (other.from.y - from.y) - dy * (other.from.x - from.x);
  return first * (dx * (other.to.y - from.y) - dy * (other.to.x - from.x)) < 0;
}
