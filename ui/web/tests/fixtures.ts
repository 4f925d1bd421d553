/** Builds nodes for tests. Each test only specifies the fields that it needs. */
import { edgeKey } from "../src/core/protocol/ids";
import type { ChangeMark, ChangeMarks } from "../src/core/model/change-marks";
import { Graph } from "../src/core/model/graph";
import { parseNode, type NodeSummary } from "../src/core/protocol/protocol";
import type { Steps } from "../src/core/steps";

export function node(id: string, fields: Record<string, unknown> = {}): NodeSummary {
  const parsed = parseNode({ id, label: id, ...fields });
  if (!parsed) throw new Error(`no node: ${id}`);
  return parsed;
}

/** Builds nodes and edges from a text: `chain("a>b b>c d")`. */
export function chain(text: string): NodeSummary[] {
  const targets = new Map<string, string[]>();
  for (const term of text.split(" ")) {
    const [from = "", to] = term.split(">");
    targets.set(from, [...(targets.get(from) ?? []), ...(to ? [to] : [])]);
    if (to && !targets.has(to)) targets.set(to, []);
  }
  return [...targets].map(([id, adjacency]) => node(id, { adjacency }));
}

/** Builds marks from a text: `marksOf("a:new a>b:missing")`. */
export function marksOf(text: string): ChangeMarks {
  const marks = { nodes: new Map<string, ChangeMark>(), edges: new Map<string, ChangeMark>() };
  for (const term of text.split(" ").filter((term) => term !== "")) {
    const [ends = "", mark] = term.split(":");
    const [from = "", to] = ends.split(">");
    if (to === undefined) marks.nodes.set(from, mark as ChangeMark);
    else marks.edges.set(edgeKey(from, to), mark as ChangeMark);
  }
  return marks;
}

export function byId(nodes: readonly NodeSummary[]): Map<string, NodeSummary> {
  return new Map(nodes.map((entry) => [entry.id, entry]));
}

/** A pseudo-random generator with a seed (mulberry32), so that failures can be reproduced. */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** Runs all steps of a computation, and returns its result. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

export function graphOf(nodes: ReadonlyMap<string, NodeSummary>): Graph {
  return finish(Graph.build(nodes));
}
