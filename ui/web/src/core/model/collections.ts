/** Pods, workloads and Kubernetes Services. The peer calls these nodes collections, because they contain replicas. */
import type { NodeSummary, Parent } from "../protocol/protocol";

/** Metadata rows that only programs need. They address the controls of an object. */
export const HIDDEN_ROWS: ReadonlySet<string> = new Set(["object_id", "object_peer"]);

/** The value of a metadata row. Empty if the node has no such row. */
export function rowOf({ metadata }: Pick<NodeSummary, "metadata">, id: string): string {
  return metadata.find((row) => row.id === id)?.value ?? "";
}

/** The state of a collection, such as `1 of 2 ready` or `CrashLoopBackOff`. Empty for all other nodes. */
export function stateOf(node: Pick<NodeSummary, "metadata">): string {
  return rowOf(node, "state");
}

/** Whether the history has the metrics of a node. Of the nodes with several members, only workloads have a past. */
export function hasStoredMetrics({ id, stack }: Pick<NodeSummary, "id" | "stack">): boolean {
  return !stack || id.endsWith(";<workload>");
}

/** The workload of a pod, or of a container in a pod. */
export function workloadOf({ parents }: NodeSummary): Parent | undefined {
  return parents.find(({ topologyId }) => topologyId === "workloads");
}
