/** Basic types and distances of the layout. All distances are in map units: pixels at zoom 1. */

export interface Point {
  x: number;
  y: number;
}

export interface Bounds {
  left: number;
  top: number;
  right: number;
  bottom: number;
}

/** Radius of a node's shape. */
export const NODE_RADIUS = 20;

/** Space that a node needs above and below the centre of its shape. The label is below. */
export const HEAD = 24;
export const FOOT = 46;
export const CELL_HEIGHT = HEAD + FOOT;

/** A card begins at the top of a shape, and ends this far below its centre. */
export const CARD_BOTTOM = FOOT - 2;

/** Horizontal space between two nodes with their labels. A line fits through it. */
export const GAP_X = 20;

/**
 * Vertical space between two rows of nodes that are side by side, and between clients and their servers. The second line of a
 * label is in this space, because few nodes have one.
 */
export const ROW_GAP = 20;
export const LAYER_GAP = 44;

/** Vertical distance between the centres of a client and its server. */
export const LAYER_PITCH = CELL_HEIGHT + LAYER_GAP;

export interface LayoutNode {
  id: string;
  /** The layout begins with the nodes sorted by this key, then by id. So nodes with similar keys are often side by side. */
  sort: string;
  /** A name that outlives the node. If a node disappears, a new one with the same name gets its place. */
  name: string;
  /** Nodes with the same box are placed together: see `boxes.ts`. */
  box: string;
  /** Width of the node with its label. */
  width: number;
  /** Whether the shape fills the whole width. */
  isCard?: boolean;
}

/** Half the width of the shape of a node. */
export function halfWidthOf({ width, isCard }: Pick<LayoutNode, "width" | "isCard">): number {
  return isCard ? width / 2 : NODE_RADIUS;
}

/** The centre of a shape at which edges begin or end. Without `halfWidth`, it is a usual node. */
export type Anchor = Point & { halfWidth?: number };

/** A graph whose edges are pairs of indexes into `nodes`. It has no loops and no duplicate edges. */
export interface IndexGraph {
  nodes: LayoutNode[];
  edges: [number, number][];
}

/** The area that a node with its label needs, if the centre of its shape is at `point`. */
export function cellAt({ x, y }: Point, width: number): Bounds {
  return { left: x - width / 2, right: x + width / 2, top: y - HEAD, bottom: y + FOOT };
}

/** Whether the distance between two areas is less than `gap`. */
export function overlap(a: Bounds, b: Bounds, gap = 0): boolean {
  return a.left < b.right + gap && b.left < a.right + gap && a.top < b.bottom + gap && b.top < a.bottom + gap;
}

export function contains(outer: Bounds, inner: Bounds): boolean {
  return (
    outer.left <= inner.left &&
    outer.top <= inner.top &&
    outer.right >= inner.right &&
    outer.bottom >= inner.bottom
  );
}

/** The smallest area that contains all of `parts`. If there are none, it is a point at the origin. */
export function union(parts: Iterable<Bounds>): Bounds {
  const all = { left: Infinity, top: Infinity, right: -Infinity, bottom: -Infinity };
  for (const part of parts) {
    all.left = Math.min(all.left, part.left);
    all.top = Math.min(all.top, part.top);
    all.right = Math.max(all.right, part.right);
    all.bottom = Math.max(all.bottom, part.bottom);
  }
  return all.left > all.right ? { left: 0, top: 0, right: 0, bottom: 0 } : all;
}

/** Builds a graph with sorted nodes and edges. So the layout does not depend on the order in which they arrive. */
export function indexGraph(
  nodes: readonly LayoutNode[],
  edges: Iterable<readonly [string, string]>,
): IndexGraph {
  const sorted = [...nodes].sort((a, b) => compare(a.sort, b.sort) || compare(a.id, b.id));
  const indexOf = new Map(sorted.map(({ id }, i) => [id, i]));
  const seen = new Set<number>();
  const pairs: [number, number][] = [];
  for (const [from, to] of edges) {
    const a = indexOf.get(from);
    const b = indexOf.get(to);
    if (a === undefined || b === undefined || a === b || seen.has(a * sorted.length + b)) continue;
    seen.add(a * sorted.length + b);
    pairs.push([a, b]);
  }
  pairs.sort((p, q) => p[0] - q[0] || p[1] - q[1]);
  return { nodes: sorted, edges: pairs };
}

/** The edges between `members`, as pairs of indexes into `members`. `out` has the successors of all vertices. */
export function subgraph(members: readonly number[], out: readonly number[][]): [number, number][] {
  const localOf = new Map(members.map((vertex, i) => [vertex, i]));
  const edges: [number, number][] = [];
  members.forEach((vertex, i) => {
    for (const target of out[vertex] ?? []) {
      const j = localOf.get(target);
      if (j !== undefined) edges.push([i, j]);
    }
  });
  return edges;
}

/** The targets of each vertex's outgoing edges. */
export function successors(count: number, edges: readonly (readonly [number, number])[]): number[][] {
  const lists: number[][] = Array.from({ length: count }, () => []);
  for (const [from, to] of edges) at(lists, from).push(to);
  return lists;
}

/** The sources of each vertex's incoming edges. */
export function predecessors(count: number, edges: readonly (readonly [number, number])[]): number[][] {
  return successors(
    count,
    edges.map(([from, to]) => [to, from] as const),
  );
}

/** Returns `list[index]`. Throws if there is no such element. */
export function at<T>(list: ArrayLike<T>, index: number): T {
  const value = list[index];
  if (value === undefined) throw new RangeError(`index ${index} is outside a list of ${list.length}`);
  return value;
}

/** Counts the steps of an algorithm, so that a test can limit the work without measuring time. */
export class StepCounter {
  steps = 0;
}

/** Unlike `localeCompare`, this is the same in all browsers. */
export function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
