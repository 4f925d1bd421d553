/**
 * The routing grid: points over the whole map, along which edges are routed. It stores what is at each point, and which edges
 * already pass it.
 */
import { titleBar, type Area } from "./boxes";
import { LEFT, RIGHT, titleOf } from "../../core/overview/box-names";
import {
  at,
  cellAt,
  FOOT,
  halfWidthOf,
  NODE_RADIUS,
  union,
  type Bounds,
  type IndexGraph,
  type Point,
} from "./geometry";

/** Distance between two neighbouring points, in map units. */
export const STEP = 10;

/** Minimum distance between an edge and the things that it must avoid. */
const CLEARANCE = 4;

/** Space around the map for edges that go around everything. */
const MARGIN = 60;

/** Maximum number of points: about 2,000 containers. Larger maps have direct edges, because routing would take seconds. */
const POINTS_MAX = 500_000;

/** No edge may pass a point, because it is on a title or in the first column, where the grid ends. */
const CLOSED = -1;

/** No edge passes a point yet, or several with different ends do. */
const NONE = -1;
const SEVERAL = -2;

/** The usual cost of a step to the next point. */
export const STEP_COST = 10;

const COST = {
  /** A step along an edge with the same client or server. */
  shared: 8,
  /** Additional costs of a step over the edge's own label, and on a point that edges avoid. */
  label: 40,
  avoided: 8,
  /** The additional cost of a step onto an unrelated edge. So a detour that avoids a crossing has at most 30 steps. */
  crossing: 300,
};

export class RoutingGrid {
  readonly columns: number;
  readonly rows: number;
  /** For each node, the number of its border. 0 if it has none. */
  readonly homes: number[];
  /** What is at each point: 0 is nothing, `i + 1` is node `i`. */
  private readonly nodes: Int32Array;
  /** The number of the border around each point. 0 is outside of all borders. */
  private readonly borders: Int16Array;
  /** Whether edges avoid a point: beside a border they look like a part of it, and the second line of a label hides them. */
  private readonly avoided: Uint8Array;
  /** The client and the server of the edges that pass each point. */
  private readonly clients: Int32Array;
  private readonly servers: Int32Array;
  /** The client and the server of the selected edge. */
  private from = 0;
  private to = 0;

  private constructor(
    private readonly bounds: Bounds,
    { nodes }: IndexGraph,
    points: readonly Point[],
    areas: readonly Area[],
  ) {
    this.columns = columnsOf(bounds);
    this.rows = rowsOf(bounds);
    const size = this.columns * this.rows;
    this.nodes = new Int32Array(size);
    this.borders = new Int16Array(size);
    this.avoided = new Uint8Array(size);
    this.clients = new Int32Array(size).fill(NONE);
    this.servers = new Int32Array(size).fill(NONE);
    const titled = areas.filter(({ box }) => titleOf(box) !== "");
    titled.forEach(({ bounds: area }, i) => {
      this.fill(this.avoided, grown(area, STEP), 1);
      this.fill(this.avoided, grown(area, -STEP), 0);
      this.fill(this.borders, grown(area, CLEARANCE), i + 1);
    });
    titled.forEach((area) => this.fill(this.nodes, titleBar(area), CLOSED));
    nodes.forEach((node, i) => {
      const { width } = node;
      const { x, y } = at(points, i);
      const half = NODE_RADIUS;
      const shape = {
        left: x - halfWidthOf(node),
        right: x + halfWidthOf(node),
        top: y - half,
        bottom: y + half,
      };
      const label = {
        left: x - width / 2,
        right: x + width / 2,
        top: y + half,
        bottom: y + FOOT - CLEARANCE,
      };
      this.fill(this.nodes, grown(shape, CLEARANCE), i + 1);
      this.fill(this.nodes, grown(label, CLEARANCE), i + 1);
      this.fill(this.avoided, { ...label, top: y + FOOT, bottom: y + FOOT + STEP }, 1);
    });
    this.fill(this.nodes, { ...bounds, right: bounds.left }, CLOSED);
    this.homes = points.map((point) => at(this.borders, this.nearest(point)));
  }

  /** `null` if the map is too large. */
  static of(graph: IndexGraph, points: readonly Point[], areas: readonly Area[]): RoutingGrid | null {
    // The grid ends within the labels of the things at the sides. So no edge makes a detour behind them.
    const cells = graph.nodes.map(({ box, width }, i) =>
      cellAt(at(points, i), box === LEFT || box === RIGHT ? 0 : width),
    );
    const bounds = grown(union([...cells, ...areas.map(({ bounds }) => bounds)]), MARGIN);
    // The points stay at the same positions when the map grows.
    bounds.left -= bounds.left % STEP;
    bounds.top -= bounds.top % STEP;
    return columnsOf(bounds) * rowsOf(bounds) > POINTS_MAX
      ? null
      : new RoutingGrid(bounds, graph, points, areas);
  }

  get size(): number {
    return this.columns * this.rows;
  }

  /** The number of the point nearest to a position. */
  nearest({ x, y }: Point): number {
    const column = Math.round((x - this.bounds.left) / STEP);
    const row = Math.round((y - this.bounds.top) / STEP);
    return clamp(row, this.rows) * this.columns + clamp(column, this.columns);
  }

  positionOf(point: number): Point {
    return {
      x: this.bounds.left + (point % this.columns) * STEP,
      y: this.bounds.top + Math.floor(point / this.columns) * STEP,
    };
  }

  /** Selects the edge between two nodes for the following calls. */
  select(from: number, to: number): void {
    this.from = from;
    this.to = to;
  }

  /** Whether the selected edge may pass a point. */
  isOpen(point: number): boolean {
    const node = this.nodes[point];
    if (node !== 0 && node !== this.from + 1 && node !== this.to + 1) return false;
    const border = this.borders[point];
    return border === 0 || border === this.homes[this.from] || border === this.homes[this.to];
  }

  /** The cost of a step of the selected edge onto a point. */
  costOf(point: number): number {
    const label = this.nodes[point] ? COST.label : 0;
    const client = this.clients[point];
    if (client === NONE) return label + STEP_COST + (this.avoided[point] ? COST.avoided : 0);
    const isRelated = client === this.from || this.servers[point] === this.to;
    return label + (isRelated ? COST.shared : STEP_COST + COST.crossing);
  }

  /** Stores that the selected edge passes a point. */
  use(point: number): void {
    const { from, to } = this;
    const client = this.clients[point];
    const server = this.servers[point];
    this.clients[point] = client === NONE || client === from ? from : SEVERAL;
    this.servers[point] = server === NONE || server === to ? to : SEVERAL;
  }

  private fill(target: Int32Array | Int16Array | Uint8Array, area: Bounds, value: number): void {
    const first = clamp(Math.ceil((area.left - this.bounds.left) / STEP), this.columns);
    const last = clamp(Math.floor((area.right - this.bounds.left) / STEP), this.columns);
    const bottom = clamp(Math.floor((area.bottom - this.bounds.top) / STEP), this.rows);
    for (let row = clamp(Math.ceil((area.top - this.bounds.top) / STEP), this.rows); row <= bottom; row++)
      if (last >= first) target.fill(value, row * this.columns + first, row * this.columns + last + 1);
  }
}

const columnsOf = ({ left, right }: Bounds): number => Math.ceil((right - left) / STEP) + 1;
const rowsOf = ({ top, bottom }: Bounds): number => Math.ceil((bottom - top) / STEP) + 1;

function grown({ left, top, right, bottom }: Bounds, by: number): Bounds {
  return { left: left - by, top: top - by, right: right + by, bottom: bottom + by };
}

function clamp(index: number, count: number): number {
  return Math.min(count - 1, Math.max(0, index));
}
