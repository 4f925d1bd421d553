/** The messages between the page and the layout worker, and the worker's logic. */
import type { Area } from "./boxes";
import { indexGraph, StepCounter, type LayoutNode, type Point } from "./geometry";
import { EMPTY_LAYOUT, hasSurvivor, moved, place, tidy, type Layout, type Place } from "./place";
import { rate, rateAgain, type Rating } from "./quality";
import { routeEdges, routeKey, type Routes } from "./routes";

export interface LayoutRequest {
  /** Id of the layout that the request updates. Each topology has its own layout. */
  layout: string;
  nodes: LayoutNode[];
  /** Edges as pairs of indexes into `nodes`. */
  edges: Uint32Array;
  /** Number of the last edges that are usually hidden. They do not affect the places of the nodes. */
  hidden?: number;
  /** Whether to compute a new layout for all nodes, because the user asked for it. */
  tidy: boolean;
  /** A node that the user has dragged, and where to. It gets the nearest free place. */
  dragged?: (Point & { id: string }) | undefined;
  /** Ratio of width to height of the screen area for the map. */
  aspect: number;
  /** The layout from before a reload. It counts only if the worker has none. */
  stored?: StoredLayout | undefined;
}

export interface StoredLayout {
  key: string;
  /** By the ids of the nodes. */
  places: [string, Place][];
  areas: readonly Area[];
  removed: Removed;
}

/** The last nodes and borders that were removed. They get their places again if they come back. */
export interface Removed {
  places: [string, Place][];
  areas: readonly Area[];
}

export interface LayoutReply {
  layout: string;
  /** `x, y` of each node, in the order of the request. */
  xy: Float64Array;
  /** The borders around the nodes. */
  areas: readonly Area[];
  removed: Removed;
  /**
   * The curves of the edges, in the order of the request: see `curve.ts`. Edges without a curve are direct: see
   * `directCurve`.
   */
  curves: (Float64Array | undefined)[];
  /** Whether the edges are not routed yet, so that a large map appears sooner. The next request routes them. */
  isDraft: boolean;
  /** Whether all nodes may have moved, because the user asked for a new layout or none of them was on the map before. */
  fresh: boolean;
  /**
   * How much a new layout would improve the map: the length of all edges now, divided by their length in a new layout. Edges
   * that do not lead downwards count three times. 1 means no improvement.
   */
  gain: number;
}

/** Maximum number of layouts kept. The least recently used one is dropped first. */
const LAYOUTS_MAX = 12;

/** Maximum number of removed nodes in a reply. */
const REMOVED_MAX = 100;

/** The result of the last request for a layout. */
interface Kept {
  placed: Layout;
  routes: Routes;
  rating: Rating;
}

/** The logic of the layout worker, without the thread. */
export class LayoutService {
  private readonly layouts = new Map<string, Kept>();

  handle(request: LayoutRequest, counter = new StepCounter()): LayoutReply {
    const { nodes, aspect } = request;
    const pairs = edgePairs(nodes, request.edges);
    const drawn = pairs.length - (request.hidden ?? 0);
    const graph = indexGraph(nodes, pairs.slice(0, drawn));
    const hidden = indexGraph(graph.nodes, pairs.slice(drawn)).edges;
    const own = this.layouts.get(request.layout);
    const last = own ?? restored(request);
    const known = last?.placed ?? EMPTY_LAYOUT;
    const fresh = request.tidy || !hasSurvivor(known, nodes);
    const before = request.dragged ? moved(known, graph, request.dragged.id, request.dragged) : known;
    const kept = fresh ? undefined : last;
    const placed = kept ? place(before, graph, aspect, counter) : tidy(graph, aspect, counter);
    const rating = kept ? rateAgain(kept.rating, placed, graph, aspect, counter) : rate(placed, graph);
    const pointOf = (id: string): Point => placed.at.get(id) ?? { x: 0, y: 0 };
    const points = graph.nodes.map(({ id }) => pointOf(id));
    const routed = routeEdges(graph, hidden, points, placed.areas, kept?.routes, counter);
    const routes: Routes = routed ?? new Map();
    this.keep(request.layout, { placed, routes, rating });
    return {
      layout: request.layout,
      xy: Float64Array.from(nodes.flatMap(({ id }) => [pointOf(id).x, pointOf(id).y])),
      areas: placed.areas,
      removed: {
        places: [...placed.at].filter(([id]) => !placed.shown.has(id)).slice(-REMOVED_MAX),
        areas: placed.emptied,
      },
      curves: pairs.map(([from, to]) =>
        routes.size > 0 ? routes.get(routeKey(pointOf(from), pointOf(to)))?.curve : undefined,
      ),
      isDraft: !routed,
      fresh: fresh || !own,
      gain: rating.gain,
    };
  }

  private keep(layout: string, kept: Kept): void {
    this.layouts.delete(layout);
    this.layouts.set(layout, kept);
    const [oldest] = this.layouts.keys();
    if (this.layouts.size > LAYOUTS_MAX && oldest !== undefined) this.layouts.delete(oldest);
  }
}

/** A stored layout that lacks most nodes is of another system. */
function restored({ stored, nodes }: LayoutRequest): Kept | undefined {
  if (!stored) return undefined;
  const { places, areas, removed } = stored;
  const at = new Map([...removed.places, ...places]);
  const names = new Set([...at.values()].map(({ name }) => name));
  if (2 * nodes.filter(({ name }) => names.has(name)).length < nodes.length) return undefined;
  const placed = { at, areas, emptied: removed.areas, shown: new Set(places.map(([id]) => id)) };
  return { placed, routes: new Map(), rating: { cost: 0, gain: 1 } };
}

function edgePairs(nodes: readonly LayoutNode[], edges: Uint32Array): [string, string][] {
  const pairs: [string, string][] = [];
  for (let i = 0; i + 1 < edges.length; i += 2) {
    const from = nodes[edges[i] ?? 0];
    const to = nodes[edges[i + 1] ?? 0];
    if (from && to) pairs.push([from.id, to.id]);
  }
  return pairs;
}
