/** Measures how readable a map is. */
import type { Area } from "../src/map/layout/boxes";
import { boundsOf, directCurve, sample } from "../src/map/layout/curve";
import {
  cellAt,
  contains,
  FOOT,
  NODE_RADIUS,
  overlap,
  union,
  type Bounds,
  type LayoutNode,
  type Point,
} from "../src/map/layout/geometry";
import { edgeKey } from "../src/core/protocol/ids";
import { LayoutService } from "../src/map/layout/messages";
import { commonEdges } from "../src/core/overview/common-edges";
import { fold, MapNodes } from "../src/core/overview/folding";
import { DEFAULT_GROUPING } from "../src/core/model/grouping";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { aspectOf, fit, type Viewport } from "../src/map/scene/camera";
import { layoutNodes } from "../src/map/view/request";
import { finish, graphOf } from "./fixtures";

/** The map on a screen of 1280 × 800 pixels. */
export const SCREEN: Viewport = { width: 1280, height: 708, covered: 0 };

export interface Quality {
  /** Number of nodes on the map, after similar ones became stacks. */
  nodes: number;
  /** Pairs of edges that cross. Pairs with a common node do not count. */
  crossings: number;
  /** Edges that pass through a node or box that is not their own. */
  foreign: number;
  /** Edges that are much longer than the way along the axes between their ends. */
  detours: number;
  /** The length of all edges, in map units. */
  length: number;
  /** Pairs of nodes or boxes that overlap, with their labels. */
  overlaps: number;
  /** Share of the screen area that the map fills, in percent. */
  filledPercent: number;
  /** The zoom at which the whole map fits the screen, in percent. */
  zoomPercent: number;
}

export interface MapLayout {
  nodes: LayoutNode[];
  points: Point[];
  areas: readonly Area[];
  /** The edges that are always drawn. */
  edges: [number, number][];
  curves: Float64Array[];
}

/** The average width of a character in labels. */
const CHAR_WIDTH = 7.2;

/** Computes the map of a whole topology in the same way as the page. A `service` that was used before updates its map. */
export function mapOf(
  summaries: ReadonlyMap<string, NodeSummary>,
  grouping = DEFAULT_GROUPING,
  service = new LayoutService(),
): MapLayout {
  const folding = finish(fold(summaries, graphOf(summaries), grouping));
  const shown = finish(new MapNodes(folding).of(summaries));
  const graph = graphOf(shown);
  const nodes = finish(layoutNodes(shown, folding, (label) => label.length * CHAR_WIDTH));
  const indexOf = new Map(nodes.map(({ id }, i) => [id, i]));
  const { keys } = finish(commonEdges(shown, graph, folding, new Map()));
  const [edges = [], hidden = []] = [false, true].map((isCommon) =>
    nodes.flatMap(({ id }, i) =>
      graph
        .of(id)
        .servers.filter((server) => keys.has(edgeKey(id, server)) === isCommon)
        .map((server): [number, number] => [i, indexOf.get(server) ?? i]),
    ),
  );
  const request = {
    layout: "",
    nodes,
    edges: Uint32Array.from([...edges, ...hidden].flat()),
    hidden: hidden.length,
    tidy: false,
    aspect: aspectOf(SCREEN),
  };
  const first = service.handle(request);
  const reply = first.isDraft ? service.handle(request) : first;
  const points = nodes.map((_, i) => ({ x: reply.xy[2 * i] ?? 0, y: reply.xy[2 * i + 1] ?? 0 }));
  const curves = edges.map(
    ([from, to], i) => reply.curves[i] ?? directCurve(get(points, from), get(points, to)),
  );
  return { nodes, points, areas: reply.areas, edges, curves };
}

export function qualityOf(map: MapLayout): Quality {
  const cells = map.nodes.map(({ width }, i) => cellAt(get(map.points, i), width));
  const borders = map.areas.map(({ bounds }) => bounds);
  const all = union([...cells, ...borders, ...map.curves.map(boundsOf)]);
  const { zoom } = fit(all, SCREEN);
  const size = (all.right - all.left) * (all.bottom - all.top) * zoom * zoom;
  const paths = map.curves.map((curve) => sample(curve));
  return {
    nodes: map.nodes.length,
    crossings: crossings(map.edges, paths),
    foreign: paths.filter((path, i) => isForeign(map, get(map.edges, i), path, cells)).length,
    detours: paths.filter(isDetour).length,
    length: Math.round(paths.reduce((sum, path) => sum + lengthOf(path), 0)),
    overlaps: overlaps(cells) + overlaps(borders) + strangers(map, cells),
    filledPercent: Math.round((100 * size) / (SCREEN.width * SCREEN.height)),
    zoomPercent: Math.round(100 * zoom),
  };
}

/** An edge may be this much longer than the shortest way, in map units: enough to pass a few nodes. */
const DETOUR_MAX = 300;

const distance = (a: Point, b: Point): number => Math.abs(a.x - b.x) + Math.abs(a.y - b.y);

function lengthOf(path: readonly Point[]): number {
  return path.slice(1).reduce((sum, point, i) => sum + distance(point, get(path, i)), 0);
}

function isDetour(path: readonly Point[]): boolean {
  return lengthOf(path) > distance(get(path, 0), get(path, path.length - 1)) + DETOUR_MAX;
}

export function crossings(edges: readonly (readonly [number, number])[], paths: readonly Point[][]): number {
  const boxes = paths.map((path) =>
    union(path.map(({ x, y }) => ({ left: x, right: x, top: y, bottom: y }))),
  );
  // Lines on a grid often cross exactly at one of their points. A tiny shift makes these crossings count too.
  const shifted = paths.map((path) => path.map(({ x, y }) => ({ x: x + 0.0013, y: y + 0.0007 })));
  let count = 0;
  for (let i = 0; i < paths.length; i++) {
    for (let j = i + 1; j < paths.length; j++) {
      const [a, b] = [get(edges, i), get(edges, j)];
      if (a.some((end) => b.includes(end)) || !overlap(get(boxes, i), get(boxes, j))) continue;
      count += pathCrossings(get(paths, i), get(shifted, j));
    }
  }
  return count;
}

function pathCrossings(one: readonly Point[], other: readonly Point[]): number {
  let count = 0;
  for (let i = 1; i < one.length; i++) {
    for (let j = 1; j < other.length; j++) {
      if (cross(get(one, i - 1), get(one, i), get(other, j - 1), get(other, j))) count += 1;
    }
  }
  return count;
}

function cross(a: Point, b: Point, c: Point, d: Point): boolean {
  const side = (p: Point, q: Point, r: Point): number =>
    Math.sign((q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x));
  return side(a, b, c) * side(a, b, d) < 0 && side(c, d, a) * side(c, d, b) < 0;
}

/** Whether a path passes through the shape or the label of a node that is not its own, or through a foreign box. */
function isForeign(
  map: MapLayout,
  ends: readonly [number, number],
  path: readonly Point[],
  cells: readonly Bounds[],
): boolean {
  const obstacles = map.areas
    .filter(({ bounds }) => !ends.some((end) => contains(bounds, get(cells, end))))
    .map(({ bounds }) => bounds);
  map.points.forEach(({ x, y }, i) => {
    if (ends.includes(i)) return;
    const { left, right } = get(cells, i);
    obstacles.push(
      { left: x - NODE_RADIUS, right: x + NODE_RADIUS, top: y - NODE_RADIUS, bottom: y + NODE_RADIUS },
      { left, right, top: y + NODE_RADIUS, bottom: y + FOOT },
    );
  });
  return path.some(({ x, y }) =>
    obstacles.some(
      ({ left, right, top, bottom }) => x > left + 1 && x < right - 1 && y > top + 1 && y < bottom - 1,
    ),
  );
}

function overlaps(areas: readonly Bounds[]): number {
  return areas.reduce((sum, a, i) => sum + areas.slice(i + 1).filter((b) => overlap(a, b)).length, 0);
}

/** Number of nodes inside a box that is not theirs. A server outside the cluster may be in that of its clients. */
function strangers(map: MapLayout, cells: readonly Bounds[]): number {
  return map.areas.reduce(
    (sum, { box, bounds }) =>
      sum + cells.filter((cell, i) => get(map.nodes, i).box !== box && overlap(cell, bounds)).length,
    0,
  );
}

function get<T>(list: readonly T[], index: number): T {
  const value = list[index];
  if (value === undefined) throw new RangeError(`no element ${index}`);
  return value;
}
