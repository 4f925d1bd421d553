/** The things on the map: nodes, boxes and edges. */
import { CARD_BOTTOM, NODE_RADIUS, type Bounds, type Point } from "../layout/geometry";
import type { FillLevel } from "../../core/model/metrics";
import type { EdgeStats } from "../../core/protocol/edges";
import type { NodeSummary } from "../../core/protocol/protocol";
import type { NodeStatus } from "../../core/model/status";
import type { EdgeStyle } from "../appearance/edge-style";
import type { Outline } from "../appearance/shapes";

/** A node on the map: its data, position and animation. */
export interface SceneNode {
  readonly id: string;
  node: NodeSummary;
  outline: Outline;
  status: NodeStatus;
  x: number;
  y: number;
  from: Point;
  to: Point;
  /** Width of the node with its label, in map units. */
  width: number;
  /** Half the width of its shape, in map units. */
  halfWidth: number;
  isCard: boolean;
  /** The border around the node. */
  area: SceneArea | null;
  degree: number;
  /** Emphasis from 0 to 1. It is lower if other nodes are in focus. `shadeTo` is the value at the end of the animation. */
  shade: number;
  shadeTo: number;
  /** Opacity of appearing and disappearing nodes, from 0 to 1. */
  presence: number;
  gone: boolean;
  /** When the node appeared, by the peer's clock. `null` if this was long ago, or before the first map. */
  newSinceMs: number | null;
  level: FillLevel | null;
  /** Recent values of the chosen metric, or else of the CPU usage. The oldest is first. */
  history: number[];
}

/** A titled border on the map. */
export interface SceneArea {
  title: string;
  /** The host of all nodes inside. Empty if they are on several hosts. */
  host: string;
  bounds: Bounds;
}

/** An edge on the map. */
export interface SceneEdge {
  /** See `edgeKey`. */
  key: string;
  from: SceneNode;
  to: SceneNode;
  /** The curve around other nodes. `undefined` if the edge is direct. */
  route: Float64Array | undefined;
  /** `undefined` until the peer has sent them. */
  stats: EdgeStats | undefined;
  style: EdgeStyle;
  curve: Float64Array;
  box: Bounds;
}

/** The area of a card in map units. */
export function boundsOfCard({ x, y, halfWidth }: SceneNode): Bounds {
  return { left: x - halfWidth, right: x + halfWidth, top: y - NODE_RADIUS, bottom: y + CARD_BOTTOM };
}
