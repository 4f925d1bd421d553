/** Transfers the marks of changes from single nodes to the stacks and cards that contain them. */
import { AFFECTED, type ChangeMark, type ChangeMarks } from "../model/change-marks";
import type { Graph } from "../model/graph";
import { each, type Steps } from "../steps";
import { edgeKey, endsOf } from "../protocol/ids";
import type { Folding } from "./folding";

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
