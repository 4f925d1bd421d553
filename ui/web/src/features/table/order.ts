/** The order of the rows in a table of nodes. */
import { alertOf } from "../../core/model/status";
import type { NodeSummary } from "../../core/protocol/protocol";
import { NAME, sortRows, type Sort } from "./sort";
import type { Column, Context } from "./columns";

/**
 * Parses the order in a link: `cpu`, or `-cpu` for the largest first. By default, the nodes that use the most of the first metric
 * come first. For most topologies this is the CPU.
 */
export function orderOf(sort: string, columns: readonly Column[]): Sort {
  const descending = sort.startsWith("-");
  const columnId = descending ? sort.slice(1) : sort;
  if (columnId === NAME || columns.some(({ id }) => id === columnId)) return { columnId, descending };
  const metric = columns.find(({ importance }) => importance === 1);
  return metric ? { columnId: metric.id, descending: true } : { columnId: NAME, descending: false };
}

/** {@link orderOf} does the opposite. */
export function formatOrder({ columnId, descending }: Sort): string {
  return descending ? `-${columnId}` : columnId;
}

export function sorted(
  nodes: readonly NodeSummary[],
  { columnId, descending }: Sort,
  columns: readonly Column[],
  context: Context,
): NodeSummary[] {
  const column = columns.find(({ id }) => id === columnId);
  return sortRows(nodes, (node) => (column ? column.valueOf(node, context) : node.label), descending);
}

/** Whether a node is broken or silent, or has a warning or a bad value. */
export function needsAttention(node: NodeSummary, columns: readonly Column[]): boolean {
  return Boolean(node.stale) || alertOf(node) !== "" || columns.some((column) => column.alertOf?.(node));
}
