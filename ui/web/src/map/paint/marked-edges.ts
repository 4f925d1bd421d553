/** The curves of the edges that have a mark. The layout does not know a missing edge, so this file finds a curve for it. */
import { boundsOf, directCurve, loopCurve, sample } from "../layout/curve";
import { FOOT, NODE_RADIUS, type Point } from "../layout/geometry";
import type { ChangeMark, ChangeMarks } from "../../core/model/change-marks";
import { endsOf } from "../../core/protocol/ids";
import type { SceneEdge, SceneNode } from "../scene/elements";
import type { Scene } from "../scene/scene";

type Line = Pick<SceneEdge, "from" | "to" | "curve" | "box">;

export type MarkedEdge = Line & { mark: ChangeMark };

/** Distances in map units by which an edge may bend sideways to avoid nodes. The first one that meets the fewest nodes wins. */
const BENDS = [0, 40, -40, 80, -80, 130, -130, 190, -190];

/** Maximum number of edges that avoid nodes. Further edges are direct, because the search would delay the frame. */
const BENT_MAX = 24;

/** Number of points of a curve that are checked for nodes. */
const PROBES = 24;

export class MarkedEdges {
  /** The edges of the scene for which `routed` was made. With it, a frame need not visit all edges. */
  private layout: readonly SceneEdge[] = [];
  private routed = new Map<string, Line>();
  /** The edges that the layout does not know, with the positions of their ends. */
  private readonly added = new Map<string, Line & { ends: string }>();

  constructor(private readonly marks: ChangeMarks["edges"]) {}

  /** The marked edges whose ends are on the map. */
  on(scene: Scene): MarkedEdge[] {
    if (this.layout !== scene.edges) {
      this.layout = scene.edges;
      this.routed = new Map(
        scene.edges.filter(({ key }) => this.marks.has(key)).map((edge) => [edge.key, edge]),
      );
      this.added.clear();
    }
    return [...this.marks].flatMap(([key, mark]) => {
      const line = this.routed.get(key) ?? this.add(scene, key);
      if (!line || line.from.gone || line.to.gone) return [];
      return [{ from: line.from, to: line.to, curve: line.curve, box: line.box, mark }];
    });
  }

  private add(scene: Scene, key: string): Line | undefined {
    const [from, to] = endsOf(key).map((id) => scene.items.get(id));
    // An edge inside a folded group is not on the map.
    if (!from || !to || (from === to && from.isCard)) return undefined;
    const ends = [from.x, from.y, to.x, to.y].join();
    const known = this.added.get(key);
    if (known?.ends === ends) return known;
    const curve = curveOf(scene, from, to, this.added.size < BENT_MAX);
    const line = { from, to, curve, box: boundsOf(curve), ends };
    this.added.set(key, line);
    return line;
  }
}

function curveOf(scene: Scene, from: SceneNode, to: SceneNode, avoidsNodes: boolean): Float64Array {
  if (from === to) return loopCurve(from);
  const direct = directCurve(from, to);
  return avoidsNodes ? avoidNodes(scene, direct, [from.id, to.id]) : direct;
}

/** Bends a curve with one segment, so that it meets as few nodes as possible. `ends` are the ids of the nodes that it may touch. */
function avoidNodes(scene: Scene, direct: Float64Array, ends: readonly string[]): Float64Array {
  const isForeign = (item: SceneNode | null): boolean => item !== null && !ends.includes(item.id);
  // The label of a node is below its shape.
  const isBlocked = ({ x, y }: Point): boolean =>
    [y, y - FOOT + NODE_RADIUS].some((height) => isForeign(scene.hit({ x, y: height }, 4)));
  let best = { curve: direct, blocked: Infinity };
  for (const distance of BENDS) {
    const curve = bent(direct, distance);
    const blocked = sample(curve, PROBES).filter(isBlocked).length;
    if (blocked < best.blocked) best = { curve, blocked };
    if (blocked === 0) break;
  }
  return best.curve;
}

/** Moves both control points of a curve with one segment sideways. */
function bent(curve: Float64Array, distance: number): Float64Array {
  const [x0 = 0, y0 = 0, x1 = 0, y1 = 0, x2 = 0, y2 = 0, x3 = 0, y3 = 0] = curve;
  const scale = distance / (Math.hypot(x3 - x0, y3 - y0) || 1);
  const [dx, dy] = [(y0 - y3) * scale, (x3 - x0) * scale];
  return Float64Array.of(x0, y0, x1 + dx, y1 + dy, x2 + dx, y2 + dy, x3, y3);
}

/** The point at a share of the length of a curve. */
export function pointAlong(curve: Float64Array, share: number): Point {
  const points = sample(curve, 8);
  const steps = points.slice(1).map((to, i) => {
    const from = points[i] ?? to;
    return { from, to, length: Math.hypot(to.x - from.x, to.y - from.y) };
  });
  let rest = steps.reduce((sum, { length }) => sum + length, 0) * share;
  for (const { from, to, length } of steps) {
    if (rest < length)
      return { x: from.x + ((to.x - from.x) * rest) / length, y: from.y + ((to.y - from.y) * rest) / length };
    rest -= length;
  }
  return points[0] ?? { x: 0, y: 0 };
}
