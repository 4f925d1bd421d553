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
  GAP_X,
  LAYER_PITCH,
  overlap,
  ROW_GAP,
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
  const made = blockOf(graph, block.members, block.points, [...block.areas, { box, bounds }]);
  return stretched(made, Math.max(made.width, titleWidth(box)), made.height);
}

/** Enlarges a block with a border. Its nodes stay at the top, in the middle between both sides. */
export function stretched(block: Block, width: number, height: number): Block {
  const [area] = block.areas;
  if (!area || block.areas.length > 1) return block;
  const aside = (width - block.width) / 2;
  return {
    members: block.members,
    points: block.points.map(({ x, y }) => ({ x: x + aside, y })),
    areas: [{ box: area.box, bounds: { left: 0, top: 0, right: width, bottom: height } }],
    width,
    height,
  };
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

/** Places a small block in a free corner of another one. `null` if there is no room. */
export function insideCorner(graph: IndexGraph, block: Block, small: Block): Block | null {
  const taken = cellsOf(graph, block);
  // Edges from other boxes arrive along the first row.
  for (const y of [block.height - small.height, LAYER_PITCH, 0]) {
    for (const x of [0, block.width - small.width]) {
      if (x < 0 || y < 0 || y + small.height > block.height) continue;
      const moved = movedTo(small, { x, y });
      const cells = cellsOf(graph, moved);
      if (!cells.some((cell) => taken.some((other) => overlap(cell, other, GAP_X))))
        return joined(
          graph,
          [block, moved],
          [
            { x: 0, y: 0 },
            { x: 0, y: 0 },
          ],
        );
    }
  }
  return null;
}

function cellsOf({ nodes }: IndexGraph, { members, points }: Block): Bounds[] {
  return members.map((vertex, i) => cellAt(at(points, i), at(nodes, vertex).width));
}

/** Places blocks below each other. */
export function stacked(graph: IndexGraph, blocks: readonly Block[], gap: number): Block {
  let top = 0;
  const corners = blocks.map(({ height }) => {
    const corner = { x: 0, y: top };
    top += height + gap;
    return corner;
  });
  return joined(graph, blocks, corners);
}

function shifted({ left, top, right, bottom }: Bounds, dx: number, dy: number): Bounds {
  return { left: left + dx, top: top + dy, right: right + dx, bottom: bottom + dy };
}
