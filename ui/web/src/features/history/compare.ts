/** Compares two moments. The result is one map with the nodes and edges of both, and a mark on each difference. */
import { edgeKey, endsOf } from "../../core/protocol/ids";
import type { ChangeMarks } from "../../core/model/change-marks";
import { groupOf } from "../../core/model/grouping";
import type { NodeSummary } from "../../core/protocol/protocol";
import { each, type Steps } from "../../core/steps";
import { differencesOf, identityOf } from "./differences";
import type { Moment, Mark, Difference, Comparison } from "../../core/model/past";

export const MARKS: readonly Mark[] = ["new", "gone", "changed"];

type Nodes = Moment["nodes"];

/** Nodes and edges of a host that is unknown at one of the moments get no mark, because nobody knows whether they have changed. */
export function* compare(earlier: Moment, later: Moment): Steps<Comparison> {
  const successors = yield* successorsOf(earlier.nodes, later.nodes);
  const laterId = (id: string): string => successors.get(id) ?? id;
  /** The nodes of the earlier moment, by the ids that they have on the common map. */
  const before = new Map<string, NodeSummary>();
  yield* each(earlier.nodes, ([id, node]) =>
    before.set(laterId(id), { ...node, adjacency: node.adjacency.map(laterId) }),
  );
  const nodes = yield* unionOf(before, later.nodes, later.atMs - earlier.atMs);

  const unknown = new Set([...earlier.unknownHosts, ...later.unknownHosts].map(({ name }) => name));
  const isKnown = (node: NodeSummary | undefined): node is NodeSummary =>
    node !== undefined &&
    !unknown.has(groupOf(node, "host")) &&
    [before, later.nodes].every((all) => all.get(node.id)?.stale?.state !== "unknown");
  const found: Difference[] = [];
  yield* each(nodes.values(), (node) => {
    if (!isKnown(node)) return;
    const [old, now] = [before.get(node.id), later.nodes.get(node.id)];
    const notes = old && now ? differencesOf(old, now, earlier.atMs) : [];
    const mark = markOf(old !== undefined, now !== undefined) ?? (notes.length > 0 ? "changed" : null);
    if (mark)
      found.push({ mark, of: { id: node.id }, label: node.label, host: groupOf(node, "host"), notes });
    const [oldTargets, newTargets] = [new Set(old?.adjacency), new Set(now?.adjacency)];
    for (const target of node.adjacency) {
      const [mark, server] = [markOf(oldTargets.has(target), newTargets.has(target)), nodes.get(target)];
      if (mark && isKnown(server))
        found.push({
          mark,
          of: { source: node.id, target },
          label: `${node.label} → ${server.label}`,
          host: "",
          notes: [],
        });
    }
  });

  const edgeStats = new Map(later.edgeStats);
  yield* each(earlier.edgeStats, ([key, stats]) => {
    const [source, target] = endsOf(key);
    const laterKey = edgeKey(laterId(source), laterId(target));
    if (!edgeStats.has(laterKey)) edgeStats.set(laterKey, stats);
  });
  return { nodes, edgeStats, marks: marksOf(found), differences: found.sort(inListOrder) };
}

/** For each node that was replaced, the id of the new node with the same name at the same place. */
function* successorsOf(earlier: Nodes, later: Nodes): Steps<Map<string, string>> {
  const gone = new Map<string, string[]>();
  yield* each(earlier.values(), (node) => {
    if (later.has(node.id)) return;
    const identity = identityOf(node);
    if (!gone.get(identity)?.push(node.id)) gone.set(identity, [node.id]);
  });
  const successors = new Map<string, string>();
  yield* each(later.values(), (node) => {
    const replaced = earlier.has(node.id) ? undefined : gone.get(identityOf(node))?.pop();
    if (replaced !== undefined) successors.set(replaced, node.id);
  });
  return successors;
}

/** `apartMs` is the time between the moments. The uptime of a node that is gone must not grow by it. */
function* unionOf(before: Nodes, later: Nodes, apartMs: number): Steps<Nodes> {
  const nodes = new Map(later);
  yield* each(before, ([id, old]) => {
    const now = later.get(id);
    if (!now) return void nodes.set(id, { ...old, receivedMs: old.receivedMs + apartMs });
    const adjacency = [...new Set([...now.adjacency, ...old.adjacency])];
    if (adjacency.length > now.adjacency.length) nodes.set(id, { ...now, adjacency });
  });
  return nodes;
}

function markOf(existed: boolean, exists: boolean): Mark | null {
  return existed === exists ? null : exists ? "new" : "gone";
}

function marksOf(differences: readonly Difference[]): ChangeMarks {
  const [nodes, edges] = [new Map<string, Mark>(), new Map<string, Mark>()];
  for (const { mark, of } of differences) {
    if ("id" in of) nodes.set(of.id, mark);
    else edges.set(edgeKey(of.source, of.target), mark);
  }
  return { nodes, edges };
}

function inListOrder(a: Difference, b: Difference): number {
  const rank = ({ mark, of }: Difference): number => 2 * MARKS.indexOf(mark) + ("id" in of ? 0 : 1);
  return rank(a) - rank(b) || a.label.localeCompare(b.label);
}
