/**
 * A spatial index that stores which parts of the map are taken, and finds free places. Nodes are in a hash grid, so checking a
 * place takes the same time on small and large maps.
 */
import { AREA_GAP, framed, type Area } from "./boxes";
import { titleOf } from "../../core/overview/box-names";
import {
  cellAt,
  contains,
  GAP_X,
  LAYER_PITCH,
  overlap,
  union,
  type Bounds,
  type LayoutNode,
  type Point,
  type StepCounter,
} from "./geometry";

/** Minimum distance between a new node and other nodes. It is less than in a new layout, so that small holes are used. */
const NODE_GAP = 8;

/** Maximum distance of a search, as counted by {@link ringAround}. */
const RINGS_MAX = 24;

/** Width and height of a tile of the hash grid. */
const TILE = 160;

type Footprint = Pick<LayoutNode, "box" | "width">;

interface Taken {
  cell: Bounds;
  box: string;
}

export class SpatialIndex {
  readonly areas: Area[] = [];
  private readonly tiles = new Map<string, Taken[]>();

  constructor(private readonly counter: StepCounter) {}

  /** Takes the place of a node. If it has a border around it, the border grows if necessary. */
  add(node: Footprint, point: Point): void {
    const cell = cellAt(point, node.width);
    for (const key of tilesOf(cell)) {
      const tile = this.tiles.get(key);
      if (tile) tile.push({ cell, box: node.box });
      else this.tiles.set(key, [{ cell, box: node.box }]);
    }
    const area = this.areaNear(node.box, cell);
    if (area && !contains(area.bounds, framed(cell))) area.bounds = union([area.bounds, framed(cell)]);
  }

  /** Whether a node fits at `point`, with the border around it. */
  fits(node: Footprint, point: Point): boolean {
    const cell = cellAt(point, node.width);
    if (this.touches(cell, NODE_GAP, () => true)) return false;
    if (titleOf(node.box) === "") return !this.areas.some(({ bounds }) => overlap(bounds, cell, NODE_GAP));
    const area = this.areaNear(node.box, cell);
    if (!area) return false;
    const inside = framed(cell);
    return contains(area.bounds, inside) || this.isFree(union([area.bounds, inside]), NODE_GAP, area);
  }

  /** Whether `bounds` is free, so that there can be a border around it. `own` is the area that this replaces. */
  isFree(bounds: Bounds, gap = AREA_GAP - 1, own?: Area): boolean {
    this.counter.steps += this.areas.length;
    return (
      !this.areas.some((area) => area !== own && overlap(area.bounds, bounds, gap)) &&
      !this.touches(bounds, gap, (box) => box !== own?.box)
    );
  }

  /** The area of a box. If it has several, the one nearest to `cell`. */
  areaNear(box: string, cell: Bounds): Area | undefined {
    let nearest: Area | undefined;
    let least = Infinity;
    for (const area of this.areas) {
      if (area.box !== box) continue;
      const { bounds } = area;
      const dx = Math.max(0, bounds.left - cell.right, cell.left - bounds.right);
      const dy = Math.max(0, bounds.top - cell.bottom, cell.top - bounds.bottom);
      if (dx + dy >= least) continue;
      least = dx + dy;
      nearest = area;
    }
    return nearest;
  }

  /**
   * The free place nearest to `wanted`. Of two places at the same distance, the one closer to the row of `wanted` is taken.
   * If `way` is negative, places below `wanted` are ignored. If it is positive, places above are ignored. Returns `null` if no
   * place nearby is free.
   */
  nearest(node: Footprint, wanted: Point, way: number): Point | null {
    const step = { x: (node.width + GAP_X) / 2, y: LAYER_PITCH / 2 };
    for (let ring = 0; ring <= RINGS_MAX; ring++) {
      for (const point of ringAround(wanted, ring, way, step)) if (this.fits(node, point)) return point;
    }
    return null;
  }

  private touches(bounds: Bounds, gap: number, counts: (box: string) => boolean): boolean {
    for (const key of tilesOf(bounds, gap)) {
      this.counter.steps += 1;
      for (const { cell, box } of this.tiles.get(key) ?? [])
        if (counts(box) && overlap(cell, bounds, gap)) return true;
    }
    return false;
  }
}

/** The places at distance `ring` from `centre`. A step to the side or a step up or down counts 1. */
function ringAround(centre: Point, ring: number, way: number, step: Point): Point[] {
  if (ring === 0) return [centre];
  const points: Point[] = [];
  for (let row = 0; row <= ring; row++) {
    const column = ring - row;
    for (const [signX, signY] of [
      [1, 1],
      [-1, 1],
      [1, -1],
      [-1, -1],
    ] as const) {
      if ((column === 0 && signX < 0) || (row === 0 && signY < 0)) continue;
      if (row > 0 && signY * way < 0) continue;
      points.push({ x: centre.x + signX * column * step.x, y: centre.y + signY * row * step.y });
    }
  }
  return points;
}

/** The tiles that are at most `gap` away from an area. */
function* tilesOf({ left, top, right, bottom }: Bounds, gap = 0): Generator<string> {
  for (let column = tileAt(left - gap); column <= tileAt(right + gap); column++) {
    for (let row = tileAt(top - gap); row <= tileAt(bottom + gap); row++) yield `${column},${row}`;
  }
}

const tileAt = (position: number): number => Math.floor(position / TILE);
