/**
 * Computes the layout of a whole graph. The content of each box is laid out by itself, with clients above servers. Then the
 * boxes are packed, and mirrored where this helps.
 * Things outside the cluster are in columns at the left and at the right.
 */
import { blockOf, bordered, gridOf, insideCorner, joined, stacked, stretched, type Block } from "./blocks";
import { AREA_GAP, LEFT, RIGHT, titleOf, type Area } from "./boxes";
import { splitGraph } from "./communities";
import { coordinates, isotonic } from "./coordinates";
import {
  at,
  CELL_HEIGHT,
  FOOT,
  GAP_X,
  HEAD,
  LAYER_GAP,
  ROW_GAP,
  StepCounter,
  subgraph,
  successors,
  type IndexGraph,
  type Point,
} from "./geometry";
import { assignLayers } from "./layers";
import { mirrorBoxes } from "./mirror";
import { reduceCrossings } from "./order";
import { LEFT_SIDE, pack, RIGHT_SIDE, type Link } from "./pack";

/** Ratio of width to height of the map area on a usual screen. */
export const ASPECT = 1.8;

/** Boxes are not as wide as the map. So several fit side by side. */
const BOX_ASPECT = 1.3;

/** Nodes without a box are in flat blocks, so that edges reach them from above. */
const CLUSTER_ASPECT = 4;

export interface Arrangement {
  /** The position of each node, in the order of `graph.nodes`. */
  points: Point[];
  areas: Area[];
}

/** `aspect` is the wanted ratio of width to height. */
export function arrange(
  graph: IndexGraph,
  aspect = ASPECT,
  counter: StepCounter = new StepCounter(),
): Arrangement {
  const all = graph.nodes.map((_, vertex) => vertex);
  const block = arrangeNodes(graph, all, aspect, counter);
  const points: Point[] = [];
  block.members.forEach((vertex, i) => (points[vertex] = at(block.points, i)));
  return { points, areas: block.areas };
}

/** Arranges some nodes of a graph with their boxes. */
export function arrangeNodes(
  graph: IndexGraph,
  members: readonly number[],
  aspect: number,
  counter: StepCounter,
): Block {
  const out = successors(graph.nodes.length, graph.edges);
  const pulls = pullsOf(graph);
  const byBox = new Map<string, number[]>();
  for (const vertex of members) {
    const { box } = at(graph.nodes, vertex);
    const same = byBox.get(box);
    if (same) same.push(vertex);
    else byBox.set(box, [vertex]);
  }
  const [left, right] = [byBox.get(LEFT) ?? [], byBox.get(RIGHT) ?? []];
  byBox.delete(LEFT);
  byBox.delete(RIGHT);
  const blocks = [...byBox].flatMap(([box, inside]) => {
    if (titleOf(box) !== "")
      return bordered(graph, contentOf(graph, inside, out, pulls, BOX_ASPECT, counter), box);
    if (byBox.size === 1) return contentOf(graph, inside, out, pulls, aspect, counter);
    return clustersOf(graph, inside, out, counter).map((part) =>
      contentOf(graph, part, out, pulls, CLUSTER_ASPECT, counter),
    );
  });
  // On a high screen, the things outside the cluster are above and below the map.
  const isHigh = aspect < 1;
  const aside = isHigh ? 0 : [left, right].reduce((sum, line) => sum + columnWidth(graph, line), 0);
  const places = pack(blocks, linksBetween(graph, blocks, left, right), AREA_GAP, aspect, counter, aside);
  const full = blocks.map((block, i) => stretched(block, at(places, i).width, at(places, i).height));
  const middle = joined(graph, full, places);
  const map = isHigh
    ? beside(graph, beside(graph, middle, left, "top"), right, "bottom")
    : beside(graph, beside(graph, middle, left, "left"), right, "right");
  mirrorBoxes(graph, map, full);
  return map;
}

/**
 * Splits the nodes without a box, so that each part can be beside the boxes that it has edges to. The parts are the connected groups,
 * the other nodes with edges, and the nodes without edges.
 */
function clustersOf(
  graph: IndexGraph,
  members: readonly number[],
  out: readonly number[][],
  counter: StepCounter,
): number[][] {
  const { groups } = splitGraph(members.length, subgraph(members, out), counter);
  const connected = groups.map((group) => group.map((i) => at(members, i)));
  const [grouped, linked] = [new Set(connected.flat()), new Set(graph.edges.flat())];
  const rest = members.filter((vertex) => !grouped.has(vertex));
  const singles = [true, false].map((has) => rest.filter((vertex) => linked.has(vertex) === has));
  return [...connected, ...singles].filter((part) => part.length > 0);
}

/** An edge to a side of the map is expected to cross this many edges for each node that it passes in its box. */
const PULL = 0.5;

/** How much each node should be at the right of its box, because of its edges to the sides of the map. */
function pullsOf({ nodes, edges }: IndexGraph): number[] {
  const pulls = nodes.map(() => 0);
  for (const [from, to] of edges) {
    if (at(nodes, to).box === RIGHT) pulls[from] = at(pulls, from) + PULL;
    if (at(nodes, from).box === LEFT) pulls[to] = at(pulls, to) - PULL;
  }
  return pulls;
}

/** Width of a column of nodes at the side of the map. */
function columnWidth({ nodes }: IndexGraph, line: readonly number[]): number {
  return line.length === 0
    ? 0
    : AREA_GAP + GAP_X + Math.max(...line.map((vertex) => at(nodes, vertex).width));
}

/** People begin to read a map where requests enter it. So such an edge counts as this many. */
const ENTRY_WEIGHT = 3;

function linksBetween(
  graph: IndexGraph,
  blocks: readonly Block[],
  left: readonly number[],
  right: readonly number[],
): Link[] {
  const blockOfVertex = new Map([
    ...blocks.flatMap(({ members }, i) => members.map((vertex) => [vertex, i] as const)),
    ...left.map((vertex) => [vertex, LEFT_SIDE] as const),
    ...right.map((vertex) => [vertex, RIGHT_SIDE] as const),
  ]);
  const links = new Map<string, Link>();
  for (const [source, target] of graph.edges) {
    const from = blockOfVertex.get(source);
    const to = blockOfVertex.get(target);
    if (from === undefined || to === undefined || from === to || (from < 0 && to < 0)) continue;
    const link = links.get(`${from},${to}`);
    const count = from === LEFT_SIDE ? ENTRY_WEIGHT : 1;
    if (link) link.count += count;
    else links.set(`${from},${to}`, { from, to, count });
  }
  return [...links.values()];
}

/**
 * Arranges the nodes of one box. Each connected group is laid out in layers. Nodes without edges are in a grid below. Hubs,
 * the nodes with very many edges, have their own rows. Hubs that are mostly clients are above everything else.
 */
function contentOf(
  graph: IndexGraph,
  members: readonly number[],
  out: readonly number[][],
  pulls: readonly number[],
  aspect: number,
  counter: StepCounter,
): Block {
  const parts = splitGraph(members.length, subgraph(members, out), counter);
  const named = (local: readonly number[]): number[] => local.map((i) => at(members, i));
  const groups = parts.groups.map((group) => layered(graph, named(group), out, pulls, aspect, counter));
  const connected = joined(graph, groups, pack(groups, [], 1.5 * GAP_X, aspect, counter));
  const singles = parts.singles.map((group) =>
    gridOf(
      graph,
      named(group).sort((a, b) => at(pulls, a) - at(pulls, b)),
      connected.width,
      aspect,
    ),
  );
  const [first, ...others] = singles;
  const full = groups.length > 0 && first ? insideCorner(graph, connected, first) : null;
  const body = stacked(
    graph,
    full ? [full, ...others] : groups.length > 0 ? [connected, ...singles] : singles,
    ROW_GAP,
  );
  return beside(graph, beside(graph, body, named(parts.hubsAbove), "top"), named(parts.hubsBelow), "bottom");
}

/** Lays out a connected group in layers. */
function layered(
  graph: IndexGraph,
  members: number[],
  out: readonly number[][],
  pulls: readonly number[],
  aspect: number,
  counter: StepCounter,
): Block {
  const layers = assignLayers(members.length, subgraph(members, out), counter);
  reduceCrossings(
    layers,
    members.map((vertex) => at(pulls, vertex)),
    counter,
  );
  const widths = members.map((vertex) => at(graph.nodes, vertex).width);
  return blockOf(graph, members, coordinates(layers, widths, aspect, counter));
}

type Side = "top" | "bottom" | "left" | "right";

/** Adds nodes in a line at one side of a block. Each is as close to its neighbours in the block as the others allow. */
function beside(graph: IndexGraph, block: Block, members: readonly number[], side: Side): Block {
  if (members.length === 0) return block;
  const isColumn = side === "left" || side === "right";
  const wanted = meanOfNeighbours(graph, block, members, isColumn);
  const line = [...members].sort((a, b) => (wanted.get(a) ?? 0) - (wanted.get(b) ?? 0) || a - b);
  const width = GAP_X + Math.max(...members.map((vertex) => at(graph.nodes, vertex).width));
  const height = CELL_HEIGHT + ROW_GAP;
  const [along, across] = isColumn ? [height, width] : [width, height];
  const length = Math.max(isColumn ? block.height : block.width, 6 * along);
  // A line that is longer than the block gets several lanes. Neighbours in the line are in different lanes.
  const lanes = Math.ceil((line.length * along) / length);
  const step = along / lanes;
  const places = isotonic(
    line.map((vertex, i) => (wanted.get(vertex) ?? 0) - i * step),
    line.map(() => 1),
  );
  const [first, last] = isColumn ? [HEAD, block.height - FOOT] : [-Infinity, Infinity];
  const points = line.map((_, i): Point => {
    const main = Math.max(first, Math.min(at(places, i), last - (line.length - 1) * step)) + i * step;
    const lane = (i % lanes) * across;
    if (side === "left") return { x: -AREA_GAP - width / 2 - lane, y: main };
    if (side === "right") return { x: block.width + AREA_GAP + width / 2 + lane, y: main };
    if (side === "top") return { x: main, y: -1.5 * LAYER_GAP - FOOT - lane };
    return { x: main, y: block.height + 1.5 * LAYER_GAP + HEAD + lane };
  });
  return blockOf(graph, [...block.members, ...line], [...block.points, ...points], block.areas);
}

/** For each of `members`, the mean x of its neighbours in the block, or the mean y. Without neighbours, the block's middle. */
function meanOfNeighbours(
  graph: IndexGraph,
  block: Block,
  members: readonly number[],
  vertical: boolean,
): Map<number, number> {
  const placeOf = new Map(block.members.map((vertex, i) => [vertex, at(block.points, i)]));
  const sums = new Map(members.map((vertex) => [vertex, { sum: 0, count: 0 }]));
  const add = (vertex: number, neighbour: number): void => {
    const entry = sums.get(vertex);
    const point = placeOf.get(neighbour);
    if (!entry || !point) return;
    entry.sum += vertical ? point.y : point.x;
    entry.count += 1;
  };
  for (const [from, to] of graph.edges) {
    add(from, to);
    add(to, from);
  }
  const middle = (vertical ? block.height : block.width) / 2;
  return new Map([...sums].map(([vertex, { sum, count }]) => [vertex, count > 0 ? sum / count : middle]));
}
