/**
 * Computes the layout of a whole graph. The content of each box is laid out by itself, with clients above servers. Then the
 * boxes are packed in an order that depends only on their names and the edges between them. So people can learn the map: a change
 * elsewhere neither reorders the boxes nor changes what is inside them.
 *
 * Clients outside the cluster are at the left. Servers outside are below the box of their clients, or else at the right.
 */
import { blockOf, bordered, gridOf, joined, withSingles, type Block } from "./blocks";
import { AREA_GAP, type Area } from "./boxes";
import { FREE, LEFT, RIGHT, titleOf } from "../../core/overview/box-names";
import { splitGraph } from "./communities";
import { coordinates, isotonic } from "./coordinates";
import {
  at,
  CELL_HEIGHT,
  compare,
  FOOT,
  GAP_X,
  HEAD,
  LAYER_GAP,
  predecessors,
  ROW_GAP,
  StepCounter,
  subgraph,
  successors,
  type IndexGraph,
  type Point,
} from "./geometry";
import { assignLayers } from "./layers";
import { reduceCrossings } from "./order";
import { pack } from "./pack";

/** Ratio of width to height of the map area on a usual screen. */
export const ASPECT = 1.8;

/** Boxes are not as wide as the map. So several fit side by side. */
const BOX_ASPECT = 1.3;

/** Nodes without a box are in flat blocks, so that edges reach them from above. */
const CLUSTER_ASPECT = 4;

/** Room for the things at the sides. It is always planned, so that the first client from outside changes nothing else. */
const SIDES_WIDTH = 200;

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
  const byBox = new Map<string, number[]>();
  for (const vertex of members) {
    const { box } = at(graph.nodes, vertex);
    const same = byBox.get(box);
    if (same) same.push(vertex);
    else byBox.set(box, [vertex]);
  }
  const left = byBox.get(LEFT) ?? [];
  const servers = byBox.get(RIGHT) ?? [];
  byBox.delete(LEFT);
  byBox.delete(RIGHT);
  const homes = homesOf(graph, servers);
  const right = servers.filter((server) => !byBox.has(homes.get(server) ?? RIGHT));
  const named = [...byBox].sort(([a], [b]) => Number(a === FREE) - Number(b === FREE) || compare(a, b));
  const blocks = named.flatMap(([box, inside]) => {
    if (titleOf(box) !== "") {
      const own = servers.filter((server) => homes.get(server) === box);
      return withRowBelow(
        graph,
        bordered(graph, contentOf(graph, inside, out, BOX_ASPECT, counter), box),
        own,
      );
    }
    if (byBox.size === 1) return contentOf(graph, inside, out, aspect, counter);
    return clustersOf(graph, inside, out, counter).map((part) =>
      contentOf(graph, part, out, CLUSTER_ASPECT, counter),
    );
  });
  const linked = new Set(graph.edges.filter(([from]) => at(graph.nodes, from).box !== LEFT).flat());
  const hasEdges = (block: Block): boolean => block.members.some((vertex) => linked.has(vertex));
  const lasting = clientsFirst(graph, blocks.filter(hasEdges));
  const ordered = [...lasting, ...blocks.filter((block) => !hasEdges(block))];
  const room = { gap: AREA_GAP, aspect, aside: aspect < 1 ? 0 : SIDES_WIDTH };
  const middle = joined(graph, ordered, pack(ordered, room, counter, lasting.length));
  // On a high screen, the things outside the cluster are above and below the map.
  return aspect < 1
    ? beside(graph, beside(graph, middle, left, "top"), right, "bottom")
    : beside(graph, beside(graph, middle, left, "left"), right, "right");
}

/** For each server outside whose clients are all in one box with a border, that box. */
function homesOf({ nodes, edges }: IndexGraph, servers: readonly number[]): Map<number, string> {
  const clients = predecessors(nodes.length, edges);
  return new Map(
    servers.flatMap((server) => {
      const [box = FREE, ...others] = new Set(at(clients, server).map((client) => at(nodes, client).box));
      return others.length === 0 && titleOf(box) !== "" ? [[server, box] as const] : [];
    }),
  );
}

/** Adds servers below the border of a box, in the order of their clients. */
function withRowBelow(graph: IndexGraph, box: Block, servers: number[]): Block {
  if (servers.length === 0) return box;
  const wanted = meanOfNeighbours(graph, box, servers, false);
  const row = gridOf(
    graph,
    servers.sort((a, b) => (wanted.get(a) ?? 0) - (wanted.get(b) ?? 0)),
    box.width,
    CLUSTER_ASPECT,
  );
  const middle = [...wanted.values()].reduce((sum, x) => sum + x) / wanted.size;
  const x = Math.max(0, Math.min(middle - row.width / 2, box.width - row.width));
  return joined(
    graph,
    [box, row],
    [
      { x: 0, y: 0 },
      { x, y: box.height + AREA_GAP },
    ],
  );
}

/** Orders blocks so that each follows its clients, and connected ones come before the others. Otherwise they keep their order. */
function clientsFirst({ edges }: IndexGraph, blocks: readonly Block[]): Block[] {
  const blockOfVertex = new Map(
    blocks.flatMap(({ members }, i) => members.map((vertex) => [vertex, i] as const)),
  );
  const links = edges
    .flatMap(([source, target]) => {
      const from = blockOfVertex.get(source);
      const to = blockOfVertex.get(target);
      return from === undefined || to === undefined || from === to ? [] : [[from, to] as const];
    })
    .sort((a, b) => a[0] - b[0] || a[1] - b[1]);
  const clients = predecessors(blocks.length, links);
  const servers = successors(blocks.length, links);
  const seen = new Set<number>();
  const order: Block[] = [];
  const visit = (block: number): void => {
    if (seen.has(block)) return;
    seen.add(block);
    at(clients, block).forEach(visit);
    order.push(at(blocks, block));
    at(servers, block).forEach(visit);
  };
  [...links.map(([from]) => from), ...blocks.keys()].forEach(visit);
  return order;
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

/**
 * Arranges the nodes of one box. Each connected group is laid out in layers. Nodes without edges fill the free places. Hubs,
 * the nodes with very many edges, have their own rows. Hubs that are mostly clients are above everything else.
 */
function contentOf(
  graph: IndexGraph,
  members: readonly number[],
  out: readonly number[][],
  aspect: number,
  counter: StepCounter,
): Block {
  const parts = splitGraph(members.length, subgraph(members, out), counter);
  const named = (local: readonly number[]): number[] => local.map((i) => at(members, i));
  const groups = parts.groups.map((group) => layered(graph, named(group), out, aspect, counter));
  const connected = joined(graph, groups, pack(groups, { gap: 1.5 * GAP_X, aspect }, counter));
  const singles = named(parts.singles.flat()).sort((a, b) => pullOf(graph, a, out) - pullOf(graph, b, out));
  const body = withSingles(graph, connected, singles, out, aspect);
  return beside(graph, beside(graph, body, named(parts.hubsAbove), "top"), named(parts.hubsBelow), "bottom");
}

/** An edge that leaves a box is expected to cross this many edges for each node that it passes. */
const PULL = 0.5;

/** How much a node should be at the right of its box, where the way to its servers elsewhere is free. */
function pullOf({ nodes }: IndexGraph, vertex: number, out: readonly number[][]): number {
  return PULL * at(out, vertex).filter((server) => at(nodes, server).box !== at(nodes, vertex).box).length;
}

/** Lays out a connected group in layers. */
function layered(
  graph: IndexGraph,
  members: number[],
  out: readonly number[][],
  aspect: number,
  counter: StepCounter,
): Block {
  const layers = assignLayers(members.length, subgraph(members, out), counter);
  reduceCrossings(
    layers,
    members.map((vertex) => pullOf(graph, vertex, out)),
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
