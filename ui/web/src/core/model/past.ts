/** Types for the maps of past moments and for their comparison. `features/history/past.svelte.ts` loads these maps. */
import type { StatsByEdge } from "../protocol/edges";
import type { NodeSummary } from "../protocol/protocol";
import type { ChangeMarks } from "./change-marks";

export interface UnknownHost {
  id: string;
  name: string;
}

/** The map at one time. */
export interface Moment {
  /** The time as the peer has written it. */
  time: string;
  atMs: number;
  /** Whether the peer recorded at this time. */
  isRecorded: boolean;
  /** Hosts of which the history has no data at this time. */
  unknownHosts: readonly UnknownHost[];
  nodes: ReadonlyMap<string, NodeSummary>;
  edgeStats: StatsByEdge;
}

export type Mark = "new" | "gone" | "changed";

/** A node or an edge that differs. */
export interface Difference {
  mark: Mark;
  of: { id: string } | { source: string; target: string };
  label: string;
  /** The host of a node. Empty for hosts and edges. */
  host: string;
  /** What has changed, for example `Image: api:1.4 → api:1.5`. */
  notes: readonly string[];
}

export interface Comparison {
  /** The nodes of the later moment, and those that are gone. They have the edges of both moments. */
  nodes: ReadonlyMap<string, NodeSummary>;
  edgeStats: StatsByEdge;
  marks: ChangeMarks;
  /** In the order new, gone, changed. Nodes are before edges. */
  differences: readonly Difference[];
}

/** The loaded moments, as the rest of the page reads them. */
export interface PastState {
  /** The moments on the map, the earlier one first. Empty while the page is live. */
  readonly moments: readonly Moment[];
  /** `null` unless the map shows two moments, and both are recorded. */
  readonly comparison: Comparison | null;
  /** Why the map is empty, if the reason is not that nothing ran. */
  readonly absence: { title: string; text: string } | null;
  /** The earlier moment of a comparison, if the user has opened the details of something that is gone. */
  readonly momentOfGoneCard: string | undefined;
}
