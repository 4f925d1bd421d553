/**
 * The layout is made of blocks. A block is a part of the map that is finished: its nodes have places relative to its top left
 * corner. Blocks are placed side by side without looking inside them, and together they are a block again. So a box on the
 * map is placed in the same way as a single node.
 */
import { framed, titleWidth, type Area } from "./boxes";
import {
  at,
  CELL_HEIGHT,
  cellAt,
  FOOT,
  GAP_X,
  HEAD,
  LAYER_PITCH,
  overlap,
  ROW_GAP,
  subgraph,
  union,
  type Bounds,
  type IndexGraph,
  type Point,
} from "./geometry";

export interface Block {
  /** The nodes in the block, as indexes into the graph, and the position of each. */
  members: number[];
  points: Point[];
  areas: Area[];
  width: number;
  height: number;
}

/** Builds a block from positions with any origin. */
export function blockOf(
  { nodes }: IndexGraph,
  members: number[],
  points: readonly Point[],
  areas: readonly Area[] = [],
): Block {
  const cells = members.map((vertex, i) => cellAt(at(points, i), at(nodes, vertex).width));
  const all = union([...cells, ...areas.map(({ bounds }) => bounds)]);
  return {
    members,
    points: points.map(({ x, y }) => ({ x: x - all.left, y: y - all.top })),
    areas: areas.map(({ box, bounds }) => ({ box, bounds: shifted(bounds, -all.left, -all.top) })),
    width: all.right - all.left,
    height: all.bottom - all.top,
  };
}

/** Joins blocks to one. `corners` has the top left corner of each. */
export function joined(graph: IndexGraph, blocks: readonly Block[], corners: readonly Point[]): Block {
  const moved = blocks.map((block, i) => movedTo(block, at(corners, i)));
  return blockOf(
    graph,
    moved.flatMap(({ members }) => members),
    moved.flatMap(({ points }) => points),
    moved.flatMap(({ areas }) => areas),
  );
}

/** The same block with its top left corner at `corner`. */
export function movedTo(block: Block, { x: dx, y: dy }: Point): Block {
  return {
    ...block,
    points: block.points.map(({ x, y }) => ({ x: x + dx, y: y + dy })),
    areas: block.areas.map(({ box, bounds }) => ({ box, bounds: shifted(bounds, dx, dy) })),
  };
}

/** Puts a border around a block. */
export function bordered(graph: IndexGraph, block: Block, box: string): Block {
  const bounds = framed({ left: 0, top: 0, right: block.width, bottom: block.height });
  const aside = Math.max(0, titleWidth(box) - (bounds.right - bounds.left)) / 2;
  const area = { box, bounds: { ...bounds, left: bounds.left - aside, right: bounds.right + aside } };
  return blockOf(graph, block.members, block.points, [...block.areas, area]);
}

/** Places nodes in a grid, row by row in the given order. It is about as wide as `width`, or has about this `aspect`. */
export function gridOf(graph: IndexGraph, members: number[], width: number, aspect: number): Block {
  const pitch = GAP_X + Math.max(...members.map((vertex) => at(graph.nodes, vertex).width));
  const rowPitch = CELL_HEIGHT + ROW_GAP;
  const columns = Math.max(
    1,
    Math.floor((width + GAP_X) / pitch),
    Math.ceil(Math.sqrt((members.length * aspect * rowPitch) / pitch)),
  );
  // Fills the rows evenly: 6 nodes become 3 and 3, not 4 and 2.
  const perRow = Math.ceil(members.length / Math.ceil(members.length / columns));
  const points = members.map((_, i) => ({
    x: (i % perRow) * pitch,
    y: Math.floor(i / perRow) * rowPitch,
  }));
  return blockOf(graph, members, points);
}

/** Adds nodes to a block, row by row in the cells of a grid that its nodes and edges leave free. `out` has the servers of each node. */
export function withSingles(
  graph: IndexGraph,
  block: Block,
  singles: number[],
  out: readonly number[][],
  aspect: number,
): Block {
  if (singles.length === 0) return block;
  if (block.members.length === 0) return gridOf(graph, singles, 0, aspect);
  const cells = block.members.map((vertex, i) => cellAt(at(block.points, i), at(graph.nodes, vertex).width));
  const taken = subgraph(block.members, out).map(([from, to]) => union([at(cells, from), at(cells, to)]));
  // Edges from other boxes arrive along the first row.
  taken.push(...cells, { left: 0, top: 0, right: block.width, bottom: CELL_HEIGHT });
  const width = Math.max(...singles.map((vertex) => at(graph.nodes, vertex).width));
  const pitch = width + GAP_X;
  const within = Math.floor((block.width + GAP_X) / pitch);
  const withColumns = (added: number): Block => {
    const columns = Array.from(
      { length: Math.max(1, within + added) },
      (_, i) => block.width + GAP_X + (i - within) * pitch + width / 2,
    );
    const points: Point[] = [];
    let y = HEAD;
    while (points.length < singles.length) {
      const isFree = (x: number): boolean =>
        !taken.some((other) => overlap(cellAt({ x, y }, width), other, GAP_X - 0.01));
      points.push(...columns.filter(isFree).map((x) => ({ x, y })));
      y += y + FOOT < block.height ? LAYER_PITCH : CELL_HEIGHT + ROW_GAP;
    }
    return blockOf(
      graph,
      [...block.members, ...singles],
      [...block.points, ...points.slice(0, singles.length)],
    );
  };
  // The block becomes wider only if it would otherwise grow too high.
  const narrow = withColumns(0);
  const wanted = Math.sqrt(narrow.width * narrow.height * aspect);
  return narrow.height <= block.height + 1
    ? narrow
    : withColumns(Math.max(0, Math.floor((wanted - block.width) / pitch)));
}

function shifted({ left, top, right, bottom }: Bounds, dx: number, dy: number): Bounds {
  return { left: left + dx, top: top + dy, right: right + dx, bottom: bottom + dy };
}
