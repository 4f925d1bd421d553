/** Marks that say how nodes and edges differ from an earlier time. */
import { edgeKey } from "../layout/geometry";
import type { Folding } from "../overview/folding";
import type { Graph } from "./graph";
import { each, type Steps } from "./steps";

/** `missing` is for an edge whose connections fail. */
export type ChangeMark = "new" | "gone" | "changed" | "missing";

export interface ChangeMarks {
  /** By the id of the node. */
  nodes: ReadonlyMap<string, ChangeMark>;
  /** By {@link edgeKey}. The edge need not exist. */
  edges: ReadonlyMap<string, ChangeMark>;
  /** Why edges fail, by {@link edgeKey}. */
  reasons?: ReadonlyMap<string, string>;
}

/** The source and the target of an edge. */
export function endsOf(key: string): [string, string] {
  const [source = "", target = ""] = key.split("\u0000");
  return [source, target];
}

/**
 * The marks of the nodes and edges on the map. A stack has the mark that all its members have. If they differ, it is `changed`. The
 * same holds for the edges of a stack, but one missing edge is never hidden. `graph` has the edges between the members.
 */
export function* foldMarks(marks: ChangeMarks, folding: Folding, graph: Graph): Steps<ChangeMarks> {
  const { standIns, shown } = folding;
  const membersOf = (id: string): readonly string[] => shown.get(id)?.members ?? [];
  const nodes = new Map<string, ChangeMark>();
  yield* each(marks.nodes, ([id, mark]) => {
    const standIn = standIns.get(id);
    if (standIn === undefined || nodes.has(standIn)) return;
    nodes.set(standIn, membersOf(standIn).every((one) => marks.nodes.get(one) === mark) ? mark : "changed");
  });

  const hasUnmarkedEdge = (from: string, to: string): boolean =>
    membersOf(from).some((source) =>
      graph
        .of(source)
        .servers.some((one) => standIns.get(one) === to && !marks.edges.has(edgeKey(source, one))),
    );
  const edges = new Map<string, ChangeMark>();
  const reasons = new Map<string, string>();
  yield* each(marks.edges, ([key, mark]) => {
    const [from, to] = endsOf(key).map((id) => standIns.get(id));
    if (from === undefined || to === undefined) return;
    const folded = edgeKey(from, to);
    const reason = marks.reasons?.get(key);
    if (reason !== undefined && (reason !== AFFECTED || !reasons.has(folded))) reasons.set(folded, reason);
    const others = edges.get(folded) ?? (folded !== key && hasUnmarkedEdge(from, to) ? "changed" : mark);
    edges.set(folded, [mark, others].includes("missing") ? "missing" : mark === others ? mark : "changed");
  });
  return { nodes, edges, ...(reasons.size > 0 && { reasons }) };
}

/** The reason of an edge that fails only as a result. It has no label, so that the labels lead to the cause. */
export const AFFECTED = "affected";
