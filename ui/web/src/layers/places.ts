/** Where the lines and the volumes of a layer are. The layout does not know them, so they avoid the nodes as well as they can. */
import { cellAt, edgeKey, FOOT, NODE_RADIUS, overlap, type Bounds, type Point } from "../layout/geometry";
import { TITLE_HEIGHT } from "../scene/areas";
import type { SceneEdge, SceneNode } from "../scene/elements";
import { avoidNodes } from "../scene/marked-edges";
import type { Scene } from "../scene/scene";
import type { ShownGroup } from "./groups";

/** Half the size of a volume's name with its border, in map units. */
export const VOLUME_HALF = { width: 50, height: 10 };

/** The search for a free place tries this many points on a spiral. Each point has an area of about `SPIRAL_STEP`² × π. */
const SPIRAL = { points: 300, step: 14, turn: 2.4 };

/** Minimum distance between a volume and a node. It leaves room for an arrow. */
const VOLUME_GAP = 22;

/** Distance between a line and the shape at its end. */
const END_GAP = 5;

/** Maximum number of stored curves. When there are more, all are dropped. */
const CURVES_MAX = 2000;

export class Places {
  /** The edges of the layout for which the places were found. */
  private layout: readonly SceneEdge[] = [];
  private readonly curves = new Map<string, { ends: string; curve: Float64Array }>();
  private readonly volumes = new Map<string, Point>();

  /** Call this before each frame. It forgets all places if the layout has changed. */
  follow(scene: Scene): void {
    if (this.layout === scene.edges && this.curves.size <= CURVES_MAX) return;
    this.layout = scene.edges;
    this.curves.clear();
    this.volumes.clear();
  }

  /** A curve between two nodes, or a node and a volume. The search for a way around other nodes is slow, so it is optional. */
  curve(scene: Scene, from: End, to: End, avoidsNodes: boolean): Float64Array {
    const direct = straight(rim(from, to), rim(to, from));
    if (!avoidsNodes || isMoving(from) || isMoving(to)) return direct;
    const key = edgeKey(from.id, to.id);
    const ends = direct.join();
    const known = this.curves.get(key);
    if (known?.ends === ends) return known.curve;
    const curve = avoidNodes(scene, direct, [from.id, to.id]);
    this.curves.set(key, { ends, curve });
    return curve;
  }

  /** The free place that is nearest to the middle of a volume's members. */
  volume(scene: Scene, { id }: ShownGroup, members: readonly SceneNode[]): End {
    const place = this.volumes.get(id) ?? this.freePlace(scene, middleOf(members));
    this.volumes.set(id, place);
    return { id, ...place };
  }

  private freePlace(scene: Scene, middle: Point): Point {
    const reach = SPIRAL.step * Math.sqrt(SPIRAL.points) + VOLUME_HALF.width;
    const taken = [...this.volumes.values()].map(boundsOfVolume);
    for (const { to, width } of scene.items.values()) {
      if (Math.abs(to.x - middle.x) < reach + width && Math.abs(to.y - middle.y) < reach)
        taken.push(cellAt(to, width));
    }
    const titles = scene.areas.map(({ bounds }) => ({ ...bounds, bottom: bounds.top + TITLE_HEIGHT }));
    const near = { left: middle.x, right: middle.x, top: middle.y, bottom: middle.y };
    taken.push(...titles.filter((title) => overlap(title, near, reach)));
    for (let i = 0; i < SPIRAL.points; i++) {
      const [distance, angle] = [SPIRAL.step * Math.sqrt(i), SPIRAL.turn * i];
      const point = { x: middle.x + distance * Math.cos(angle), y: middle.y + distance * Math.sin(angle) };
      if (!taken.some((other) => overlap(boundsOfVolume(point), other, VOLUME_GAP))) return point;
    }
    return middle;
  }
}

/** A node or a volume. */
export type End = SceneNode | (Point & { id: string });

function isMoving(end: End): boolean {
  return "to" in end && (end.x !== end.to.x || end.y !== end.to.y);
}

function middleOf(members: readonly SceneNode[]): Point {
  const mean = (axis: "x" | "y"): number =>
    members.reduce((sum, { to }) => sum + to[axis], 0) / members.length;
  return { x: mean("x"), y: mean("y") };
}

function boundsOfVolume({ x, y }: Point): Bounds {
  const { width, height } = VOLUME_HALF;
  return { left: x - width, right: x + width, top: y - height, bottom: y + height };
}

/** The point at which a straight line to `other` leaves `end`. The name of a node is below its shape, so a steep line begins below the name. */
function rim(end: End, other: Point): Point {
  const length = Math.hypot(other.x - end.x, other.y - end.y) || 1;
  const [dx, dy] = [(other.x - end.x) / length, (other.y - end.y) / length];
  const ofNode = dy > 0.8 ? (FOOT - END_GAP) / dy : NODE_RADIUS;
  const ofVolume = Math.min(VOLUME_HALF.width / Math.abs(dx), VOLUME_HALF.height / Math.abs(dy));
  const distance = Math.min(length / 2, "to" in end ? ofNode + END_GAP : ofVolume + 2);
  return { x: end.x + dx * distance, y: end.y + dy * distance };
}

function straight(from: Point, to: Point): Float64Array {
  const at = (share: number): number[] => [
    from.x + (to.x - from.x) * share,
    from.y + (to.y - from.y) * share,
  ];
  return Float64Array.from([0, 1 / 3, 2 / 3, 1].flatMap(at));
}
