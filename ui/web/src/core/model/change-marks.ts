/** Marks that say how nodes and edges differ from an earlier time. */

/** `missing` is for an edge whose connections fail. */
export type ChangeMark = "new" | "gone" | "changed" | "missing";

export interface ChangeMarks {
  /** By the id of the node. */
  nodes: ReadonlyMap<string, ChangeMark>;
  /** By `edgeKey`. The edge need not exist. */
  edges: ReadonlyMap<string, ChangeMark>;
  /** Why edges fail, by `edgeKey`. */
  reasons?: ReadonlyMap<string, string>;
}

/** The reason of an edge that fails only as a result. It has no label, so that the labels lead to the cause. */
export const AFFECTED = "affected";
