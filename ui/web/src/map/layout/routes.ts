/**
 * Finds the way of each edge around the nodes and boxes that do not belong to it. An edge inside a box is a direct curve if
 * nothing is in the way. Other edges go along the lines of the routing grid: see `routing-grid.ts`. Edges with the
 * same client or the same server share a grid line, so they seem to be one line that has branches. Other edges go beside it.
 */
import type { Area } from "./boxes";
import { LEFT, RIGHT } from "../../core/overview/box-names";
import {
  boundsOf,
  directCurve,
  laneCurve,
  portOf,
  roundedCurve,
  sample,
  type Port,
  type Side,
} from "./curve";
import {
  at,
  cellAt,
  halfWidthOf,
  LAYER_PITCH,
  NODE_RADIUS,
  union,
  type Anchor,
  type IndexGraph,
  type Point,
  type StepCounter,
} from "./geometry";
import { Search, type Gate } from "./search";
import { STEP, RoutingGrid } from "./routing-grid";

/** Maximum number of edges that are routed. Larger maps have direct edges. They are only hairlines there. */
const ROUTES_MAX = 3000;

/** A map is large if its grid has more points than this: about 800 containers. */
const LARGE_POINTS = 125_000;

/** Costs of the ends of a way. One step on the grid costs 10. */
const COST = {
  /** Leaving a client at its side or at its top. */
  leave: { bottom: 0, left: 25, right: 25, top: 60 },
  /** Entering a server. From below, the arrow would point at the label. */
  enter: { top: 0, left: 25, right: 25, bottom: 300 },
  /** Touching a thing at the side of the map anywhere but at the side that faces the map. */
  outside: 300,
};

/** On larger maps the search is less exact, so that it stays fast. */
const GREED_PER_EDGE = 0.003;
const GREED_MAX = 4;

export interface Route {
  curve: Float64Array;
  /** Positions along the curve, at least one for each point of the grid that it passes. */
  way: Point[];
}

/** Routes by {@link routeKey}. An edge without a route is direct: see `directCurve`. */
export type Routes = ReadonlyMap<string, Route>;

/** A route belongs to two positions. So a recreated node gets the old routes, and a dragged node gets new ones. */
export function routeKey(start: Point, end: Point): string {
  return [start.x, start.y, end.x, end.y].join();
}

/**
 * Routes the edges of `graph`, and then the `hidden` ones, which the map draws only while they stand out. On large maps, these get no
 * route. `points` are the positions of the nodes. A `known` route stays if nothing is in its way. For a large
 * map without `known`, the result is `null`: the page shows the nodes first, and then asks again.
 */
export function routeEdges(
  graph: IndexGraph,
  hidden: IndexGraph["edges"],
  points: readonly Point[],
  areas: readonly Area[],
  known: Routes | undefined,
  counter: StepCounter,
): Routes | null {
  const routes = new Map<string, Route>();
  const grid = graph.edges.length > ROUTES_MAX ? null : RoutingGrid.of(graph, points, areas);
  if (!grid) return routes;
  const isLarge = grid.size > LARGE_POINTS;
  if (isLarge && !known) return null;
  const take = (ends: Ends, route: Route | undefined): boolean => {
    const isClear = route !== undefined && occupy(grid, ends, route);
    if (isClear) routes.set(ends.key, route);
    return isClear;
  };
  // An edge up to a thing at the side would end in its label.
  const isInOneBox = ({ from, to, start, end, toSide }: Ends): boolean =>
    grid.homes[from] === grid.homes[to] && (toSide === null || end.y >= start.y);
  const rest = [graph.edges, isLarge ? [] : hidden.slice(0, ROUTES_MAX)]
    .flatMap((edges) => shortestFirst({ ...graph, edges }, points))
    .filter((ends) => !take(ends, known?.get(ends.key)))
    .filter((ends) => !isInOneBox(ends) || !take(ends, routeAlong(directCurve(ends.start, ends.end))));
  const search = new Search(grid, Math.min(GREED_MAX, 1 + GREED_PER_EDGE * graph.edges.length), counter);
  for (const ends of rest) {
    const alongGrid = gridRoute(grid, search, ends);
    const isSmooth = alongGrid && isInOneBox(ends) && take(ends, smoothed(alongGrid, ends));
    if (!isSmooth) take(ends, alongGrid);
  }
  return routes;
}

/** The edges in the order of routing. Short edges are first, because they have fewer ways to choose from. */
function shortestFirst(graph: IndexGraph, points: readonly Point[]): Ends[] {
  const facing = sidesFacingMap(graph, points);
  const anchorOf = (i: number): Anchor => ({ ...at(points, i), halfWidth: halfWidthOf(at(graph.nodes, i)) });
  const edges = graph.edges.map(([from, to]) => {
    const [start, end] = [anchorOf(from), anchorOf(to)];
    const length = Math.hypot(start.x - end.x, start.y - end.y);
    const key = routeKey(start, end);
    return { key, from, to, start, end, fromSide: at(facing, from), toSide: at(facing, to), length };
  });
  return edges.sort((a, b) => a.length - b.length);
}

/** For each thing outside the cluster, the side that faces the map. `null` for other nodes. */
function sidesFacingMap({ nodes }: IndexGraph, points: readonly Point[]): (Side | null)[] {
  const isOutside = nodes.map(({ box }) => box === LEFT || box === RIGHT);
  const map = union(nodes.flatMap(({ width }, i) => (isOutside[i] ? [] : [cellAt(at(points, i), width)])));
  return points.map(({ x, y }, i) => {
    if (!isOutside[i]) return null;
    if (x < map.left || x > map.right) return x < map.left ? "right" : "left";
    return y < map.top ? "bottom" : "top";
  });
}

interface Ends {
  key: string;
  /** The nodes, as indexes into the graph, and their positions. */
  from: number;
  to: number;
  start: Anchor;
  end: Anchor;
  /** For things outside the cluster, the side that faces the map. */
  fromSide: Side | null;
  toSide: Side | null;
}

/** Stores a route in the grid if it passes nothing that it must avoid. Returns whether it did. */
function occupy(grid: RoutingGrid, { from, to }: Ends, { way }: Route): boolean {
  grid.select(from, to);
  const passed = way.map((position) => grid.nearest(position));
  const isClear = passed.every((point) => grid.isOpen(point));
  if (isClear) passed.forEach((point) => grid.use(point));
  return isClear;
}

function routeAlong(curve: Float64Array): Route {
  const { left, top, right, bottom } = boundsOf(curve);
  // The samples are furthest apart in the middle of a curve: 1.5 times their mean distance.
  return { curve, way: sample(curve, Math.ceil((1.5 * Math.max(right - left, bottom - top)) / STEP)) };
}

/** For an edge that skips layers, a route without corners. It passes these layers where the route along the grid does. */
function smoothed({ way }: Route, { start, end }: Ends): Route | undefined {
  if (end.y - start.y < 2 * LAYER_PITCH) return undefined;
  const lane = way.find(({ y }) => y > start.y + LAYER_PITCH + NODE_RADIUS);
  return lane && routeAlong(laneCurve(start, lane.x, end));
}

/** The cheapest route along the grid, if the search finds one. */
function gridRoute(grid: RoutingGrid, search: Search, ends: Ends): Route | undefined {
  grid.select(ends.from, ends.to);
  const starts = gatesOf(grid, ends.start, ends.fromSide, true);
  const goals = gatesOf(grid, ends.end, ends.toSide, false);
  const passed = search.find(starts, goals, grid.nearest(ends.end));
  const start = starts.find(({ point }) => point === passed[0])?.port;
  const end = goals.find(({ point }) => point === passed.at(-1))?.port;
  if (!start || !end) return undefined;
  const way = passed.map((point) => grid.positionOf(point));
  const path = passed.map((point) => grid.positionOf(point));
  align(path, start);
  align(path.reverse(), end);
  return { curve: roundedCurve(start, cornersOf([start.point, ...path.reverse(), end.point]), end), way };
}

const SIDES: readonly Side[] = ["right", "bottom", "left", "top"];

/** The ports of a node that the selected edge can use. */
function gatesOf(
  grid: RoutingGrid,
  node: Anchor,
  facing: Side | null,
  isStart: boolean,
): (Gate & { port: Port })[] {
  return SIDES.map((side, i) => {
    const port = portOf(node, side, isStart);
    const usual = isStart ? COST.leave[side] : COST.enter[side];
    const cost = facing === null ? usual : side === facing ? 0 : COST.outside;
    return { port, point: grid.nearest(port.point), axis: i % 2, cost };
  }).filter(({ point }) => grid.isOpen(point));
}

/** Moves the first straight part of a path, so that it begins exactly at a port and not only near it. */
function align(path: Point[], { point, out }: Port): void {
  const axis = out.x === 0 ? "x" : "y";
  const before = path[0]?.[axis];
  for (const one of path) {
    if (one[axis] !== before) break;
    one[axis] = point[axis];
  }
}

/** The points at which a path bends, without its ends. */
function cornersOf(path: readonly Point[]): Point[] {
  return path.filter((point, i) => {
    const before = path[i - 1];
    const after = path[i + 1];
    if (!before || !after) return false;
    const isStraight =
      (before.x === point.x && point.x === after.x) || (before.y === point.y && point.y === after.y);
    return !isStraight;
  });
}
