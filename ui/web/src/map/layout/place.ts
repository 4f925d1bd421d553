/**
 * Updates a layout when the graph changes. Nodes that are already on the map do not move, unless the user asks for a new
 * layout: see {@link tidy}. New nodes get free places near their neighbours, inside the border of their box. A node that comes
 * back gets its old place if this place is free, and so does a new node with the name of a removed one.
 */
import { ASPECT, arrange, arrangeNodes } from "./arrange";
import { movedTo, type Block } from "./blocks";
import { AREA_GAP, type Area } from "./boxes";
import { FREE, LEFT, RIGHT, titleOf } from "../../core/overview/box-names";
import {
  at,
  cellAt,
  contains,
  FOOT,
  GAP_X,
  HEAD,
  LAYER_PITCH,
  predecessors,
  ROW_GAP,
  successors,
  StepCounter,
  union,
  type Bounds,
  type IndexGraph,
  type LayoutNode,
  type Point,
} from "./geometry";
import { SpatialIndex } from "./spatial-index";

export interface Place extends Point {
  /** Name and box of the node: see {@link LayoutNode}. */
  name: string;
  box: string;
}

export interface Layout {
  /** Positions of all current nodes and of some removed ones. */
  at: ReadonlyMap<string, Place>;
  /** The borders around the nodes. */
  areas: readonly Area[];
  /** Borders whose nodes are all removed. They come back with the first of their nodes. */
  emptied: readonly Area[];
  /** Ids of the current nodes. */
  shown: ReadonlySet<string>;
}

export const EMPTY_LAYOUT: Layout = { at: new Map(), areas: [], emptied: [], shown: new Set() };

/** Maximum number of removed nodes and of removed borders whose places are kept. The oldest ones are dropped first. */
export const REMEMBERED_MAX = 4000;
const EMPTIED_MAX = 200;

/** If there are more new nodes without neighbours on the map, they are placed in blocks of their own. This is faster. */
const ATTACHED_MAX = 100;

/** Computes a new layout of the whole graph. */
export function tidy(graph: IndexGraph, aspect = ASPECT, counter: StepCounter = new StepCounter()): Layout {
  const { points, areas } = arrange(graph, aspect, counter);
  return {
    at: new Map(graph.nodes.map((node, i) => [node.id, placeOf(node, at(points, i))])),
    areas,
    emptied: [],
    shown: new Set(graph.nodes.map(({ id }) => id)),
  };
}

/** Whether a node of the layout is still there, perhaps with a new id. Otherwise nothing has to stay in place. */
export function hasSurvivor({ at, shown }: Layout, nodes: readonly LayoutNode[]): boolean {
  if (nodes.some(({ id }) => shown.has(id))) return true;
  const names = new Set([...at].filter(([id]) => shown.has(id)).map(([, place]) => nameInBox(place)));
  return nodes.some((node) => names.has(nameInBox(node)));
}

function nameInBox({ box, name }: Pick<Place, "box" | "name">): string {
  return `${box}\u0000${name}`;
}

/** Updates the layout to `graph`. Nodes that were shown before keep their places. */
export function place(
  before: Layout,
  graph: IndexGraph,
  aspect = ASPECT,
  counter: StepCounter = new StepCounter(),
): Layout {
  if (!hasSurvivor(before, graph.nodes)) return tidy(graph, aspect, counter);
  const placement = new Placement(before, graph, aspect, counter);
  placement.restore();
  placement.attach();
  placement.append();
  return placement.result();
}

/** Moves one node to the free place nearest to `wanted`. If there is none nearby, the node stays where it is. */
export function moved(before: Layout, graph: IndexGraph, id: string, wanted: Point): Layout {
  const node = graph.nodes.find((one) => one.id === id);
  if (!node || !before.shown.has(id)) return before;
  const others = { ...before, shown: new Set([...before.shown].filter((one) => one !== id)) };
  const placement = new Placement(others, graph, ASPECT, new StepCounter());
  return placement.putNear(node, wanted) ? placement.result() : before;
}

function placeOf({ name, box }: LayoutNode, { x, y }: Point): Place {
  return { x, y, name, box };
}

class Placement {
  private readonly places = new Map<string, Place>();
  private readonly spatialIndex: SpatialIndex;
  private readonly out: number[][];
  private readonly incoming: number[][];

  constructor(
    private readonly before: Layout,
    private readonly graph: IndexGraph,
    private readonly aspect: number,
    private readonly counter: StepCounter,
  ) {
    this.out = successors(graph.nodes.length, graph.edges);
    this.incoming = predecessors(graph.nodes.length, graph.edges);
    this.spatialIndex = new SpatialIndex(counter);
    const kept = graph.nodes.filter(({ id }) => before.shown.has(id));
    const boxes = new Set(kept.map(({ box }) => box));
    this.spatialIndex.areas.push(
      ...before.areas.filter(({ box }) => boxes.has(box)).map((area) => ({ ...area })),
    );
    for (const node of kept) {
      const old = before.at.get(node.id);
      if (old && old.box === node.box) this.put(node, old);
    }
  }

  /** Places a node at the free place nearest to `wanted`: see {@link SpatialIndex.nearest}. Returns whether this was possible. */
  putNear(node: LayoutNode, wanted: Point, way = 0): boolean {
    const point = this.spatialIndex.nearest(node, wanted, way);
    if (point) this.put(node, point);
    return point !== null;
  }

  /** Puts nodes that come back at their old places, if these are still free. */
  restore(): void {
    const left = new Map<string, string[]>();
    for (const [id, old] of this.before.at) {
      if (this.places.has(id)) continue;
      const key = nameInBox(old);
      left.set(key, [...(left.get(key) ?? []), id]);
    }
    for (const node of this.graph.nodes) {
      if (this.places.has(node.id)) continue;
      const namesakes = left.get(nameInBox(node)) ?? [];
      for (const id of [node.id, ...namesakes]) {
        const old = this.before.at.get(id);
        if (old?.box !== node.box || !this.reopen(node, old)) continue;
        this.put(node, old);
        break;
      }
    }
  }

  /**
   * Places new nodes beside existing ones. Begins with the neighbours of existing nodes, so that most nodes have a neighbour on
   * the map when they are placed.
   */
  attach(): void {
    const queue = this.graph.nodes.flatMap(({ id }, v) => (this.places.has(id) ? this.newNeighbours(v) : []));
    for (let i = 0; i < queue.length; i++) {
      if (this.tryNear(at(queue, i))) queue.push(...this.newNeighbours(at(queue, i)));
    }
    const rest = this.graph.nodes.flatMap(({ id }, v) => (this.places.has(id) ? [] : [v]));
    if (rest.length <= ATTACHED_MAX) for (const vertex of rest) this.tryNear(vertex);
  }

  /** Places the other new nodes in blocks of their own. Those of one box are together. */
  append(): void {
    const rest = new Map<string, number[]>();
    this.graph.nodes.forEach(({ id, box }, vertex) => {
      if (!this.places.has(id)) rest.set(box, [...(rest.get(box) ?? []), vertex]);
    });
    for (const members of rest.values()) {
      const block = arrangeNodes(this.graph, members, this.aspect, this.counter);
      const moved = movedTo(block, this.cornerFor(block));
      this.spatialIndex.areas.push(...moved.areas);
      moved.members.forEach((vertex, i) => this.put(at(this.graph.nodes, vertex), at(moved.points, i)));
    }
  }

  result(): Layout {
    const shown = new Set(this.graph.nodes.map(({ id }) => id));
    const gone = [...this.before.at].filter(([id]) => !shown.has(id)).slice(-REMEMBERED_MAX);
    const boxes = new Set(this.spatialIndex.areas.map(({ box }) => box));
    const emptied = [...this.before.emptied, ...this.before.areas].filter(({ box }) => !boxes.has(box));
    return {
      at: new Map([...gone, ...this.places]),
      areas: this.spatialIndex.areas,
      emptied: emptied.slice(-EMPTIED_MAX),
      shown,
    };
  }

  private put(node: LayoutNode, point: Point): void {
    this.places.set(node.id, placeOf(node, point));
    this.spatialIndex.add(node, point);
  }

  /** Whether a node fits at its old place. Restores the border there if necessary. */
  private reopen(node: LayoutNode, old: Point): boolean {
    if (this.spatialIndex.fits(node, old)) return true;
    const cell = cellAt(old, node.width);
    if (this.spatialIndex.areaNear(node.box, cell)) return false;
    const removed = [...this.before.areas, ...this.before.emptied].find(
      ({ box, bounds }) => box === node.box && contains(bounds, cell),
    );
    if (!removed || !this.spatialIndex.isFree(removed.bounds, 0)) return false;
    this.spatialIndex.areas.push({ ...removed });
    return true;
  }

  private newNeighbours(vertex: number): number[] {
    const neighbours = [...at(this.out, vertex), ...at(this.incoming, vertex)];
    this.counter.steps += neighbours.length + 1;
    return neighbours.filter((n) => !this.places.has(at(this.graph.nodes, n).id));
  }

  /** Places a new node near its neighbours or its box. Returns whether this was possible. */
  private tryNear(vertex: number): boolean {
    const node = at(this.graph.nodes, vertex);
    if (this.places.has(node.id)) return false;
    const wanted = this.nearNeighbours(vertex) ?? this.nearBox(vertex);
    if (!wanted) return false;
    if (this.putInColumn(node, wanted.point)) return true;
    // A place at the wrong side of the neighbours is better than a second border for the box.
    return (
      this.putNear(node, wanted.point, wanted.way) || (wanted.way !== 0 && this.putNear(node, wanted.point))
    );
  }

  /** Places a thing outside the cluster above or below `wanted`. A second column would be outside the screen. */
  private putInColumn(node: LayoutNode, { x, y: middle }: Point): boolean {
    if ((node.box !== LEFT && node.box !== RIGHT) || this.aspect < 1) return false;
    const { top, bottom } = this.bounds();
    const count = Math.floor((bottom - top - HEAD - FOOT) / ROW_GAP) + 1;
    const point = Array.from({ length: count }, (_, i) => ({ x, y: top + HEAD + i * ROW_GAP }))
      .sort((a, b) => Math.abs(a.y - middle) - Math.abs(b.y - middle))
      .find((one) => this.spatialIndex.fits(node, one));
    if (point) this.put(node, point);
    return point !== undefined;
  }

  /** The place below the clients of a node, above its servers, or halfway between them if it has both. */
  private nearNeighbours(vertex: number): { point: Point; way: number } | null {
    const { box } = at(this.graph.nodes, vertex);
    if (box === LEFT || box === RIGHT) return null;
    // Neighbours in another box do not count, because the node must be inside the border of its own.
    const placed = (list: readonly number[]): Point[] =>
      list.flatMap((n) => {
        const found = this.places.get(at(this.graph.nodes, n).id);
        return found && found.box === box ? [found] : [];
      });
    const clients = placed(at(this.incoming, vertex));
    const servers = placed(at(this.out, vertex));
    const around = [...clients, ...servers];
    if (around.length === 0) return null;
    const x = around.reduce((sum, point) => sum + point.x, 0) / around.length;
    const below = Math.max(...clients.map((point) => point.y)) + LAYER_PITCH;
    const above = Math.min(...servers.map((point) => point.y)) - LAYER_PITCH;
    if (clients.length === 0) return { point: { x, y: above }, way: -1 };
    if (servers.length === 0) return { point: { x, y: below }, way: 1 };
    return { point: { x, y: (below + above) / 2 }, way: 0 };
  }

  /** The place of a node without neighbours in its box: the beginning of the box's last row. */
  private nearBox(vertex: number): { point: Point; way: number } | null {
    const { box, width } = at(this.graph.nodes, vertex);
    if (titleOf(box) !== "") {
      const area = this.spatialIndex.areas.findLast((one) => one.box === box);
      if (!area) return null;
      const inner = { x: area.bounds.left + GAP_X + width / 2, y: area.bounds.bottom - GAP_X / 2 - FOOT };
      return { point: inner, way: 0 };
    }
    // New nodes that are connected to each other are laid out together.
    if (box === FREE && this.newNeighbours(vertex).length > 0) return null;
    // A server below a box does not belong to the column at the side.
    const rightEdge = union(this.spatialIndex.areas.map(({ bounds }) => bounds)).right;
    const others = this.cells(box).filter(
      ({ left }) => box !== RIGHT || this.aspect < 1 || left >= rightEdge,
    );
    const map = this.bounds();
    // On a high screen, the things outside the cluster are in rows above and below the map.
    if ((box === LEFT || box === RIGHT) && this.aspect < 1) {
      const top = others[0]?.top ?? (box === LEFT ? map.top - LAYER_PITCH : map.bottom + AREA_GAP);
      return { point: { x: (map.left + map.right) / 2, y: top + HEAD }, way: box === LEFT ? -1 : 1 };
    }
    if (box === LEFT || box === RIGHT) {
      const side = box === LEFT ? map.left - AREA_GAP - width / 2 : map.right + AREA_GAP + width / 2;
      const x = others.length > 0 ? (at(others, 0).left + at(others, 0).right) / 2 : side;
      return { point: { x, y: (map.top + map.bottom) / 2 }, way: 0 };
    }
    const last = this.lastSingle();
    const start = last ?? { x: map.left + width / 2, y: map.bottom + ROW_GAP + HEAD };
    return { point: start, way: 1 };
  }

  /** The first node of the last row of nodes without edges and without a box. */
  private lastSingle(): Point | undefined {
    let last: Point | undefined;
    this.graph.nodes.forEach(({ id, box }, v) => {
      const point = this.places.get(id);
      if (!point || box !== FREE || at(this.out, v).length > 0 || at(this.incoming, v).length > 0) return;
      if (!last || point.y > last.y || (point.y === last.y && point.x < last.x)) last = point;
    });
    return last;
  }

  private cells(box?: string): Bounds[] {
    return this.graph.nodes.flatMap((node) => {
      const point = this.places.get(node.id);
      return point && (box === undefined || box === node.box) ? [cellAt(point, node.width)] : [];
    });
  }

  private bounds(): Bounds {
    return union([...this.cells(), ...this.spatialIndex.areas.map(({ bounds }) => bounds)]);
  }

  /** The free place for a block that makes the map grow least: beside or below a border or the whole map. */
  private cornerFor({ width, height }: Block): Point {
    const map = this.bounds();
    const corners = [...this.spatialIndex.areas.map(({ bounds }) => bounds), map].flatMap((bounds) => [
      { x: bounds.right + AREA_GAP, y: bounds.top },
      { x: bounds.left, y: bounds.bottom + AREA_GAP },
    ]);
    let best = { x: map.left, y: map.bottom + AREA_GAP };
    let least = Infinity;
    for (const corner of corners) {
      const bounds = { left: corner.x, top: corner.y, right: corner.x + width, bottom: corner.y + height };
      const grown = union([map, bounds]);
      const extent = Math.max((grown.right - grown.left) / this.aspect, grown.bottom - grown.top);
      if (extent >= least || !this.spatialIndex.isFree(bounds)) continue;
      least = extent;
      best = corner;
    }
    return best;
  }
}
