/** Finds the nodes that are in trouble, silent, new or busiest. */
import { viewStrings } from "../views/strings";
import { stateOf } from "./collections";
import { formatMetricShort } from "./format";
import { groupOf } from "./grouping";
import { cpuOf } from "./metrics";
import type { NodeSummary } from "./protocol";
import type { Steps } from "./steps";

export type Finding =
  /** `search` finds exactly the nodes that the text counts. */
  | { kind: "silent" | "trouble" | "new"; text: string; search: string }
  | { kind: "busiest"; text: string; id: string; metricId: string };

const NEW_MINUTES = 10;

/** Minimum CPU usage of the busiest node, in percent of its host. Below it, all nodes are idle. */
const BUSY_PERCENT_MIN = 0.5;

/** At most one finding of each kind. `nowMs` is by the peer's clock. */
export function* findingsOf(nodes: readonly NodeSummary[], nowMs: number): Steps<Finding[]> {
  const findings: Finding[] = [];
  for (const find of [inTrouble, silent, recent, busiest]) {
    yield;
    const finding = find(nodes, nowMs);
    if (finding) findings.push(finding);
  }
  return findings;
}

function silent(nodes: readonly NodeSummary[]): Finding | null {
  const stale = nodes.filter(
    ({ stale, pseudo, stack }) => stale && stale.state !== "unknown" && !pseudo && !stack,
  );
  // A node without a host is a host itself, unless it is a collection.
  const hosts = [
    ...new Set(stale.flatMap((node) => groupOf(node, "host") || (stateOf(node) ? [] : node.label))),
  ];
  return hosts.length === 0
    ? null
    : { kind: "silent", text: viewStrings.silentHosts(hosts), search: "is:stale" };
}

function inTrouble(nodes: readonly NodeSummary[]): Finding | null {
  const found = nodes.filter(({ troubles }) => troubles.length > 0);
  const texts = found.map(({ label, troubles }) => `${label} ${viewStrings.list(troubles)}`).sort();
  return texts.length === 0
    ? null
    : { kind: "trouble", text: viewStrings.inTrouble(texts), search: "is:trouble" };
}

function recent(nodes: readonly NodeSummary[], nowMs: number): Finding | null {
  const { length } = nodes.filter(
    ({ createdMs }) => createdMs !== null && nowMs - createdMs <= NEW_MINUTES * 60_000,
  );
  return length === 0
    ? null
    : { kind: "new", text: viewStrings.newNodes(length, NEW_MINUTES), search: `new:${NEW_MINUTES}m` };
}

function busiest(nodes: readonly NodeSummary[]): Finding | null {
  const percent = (node: NodeSummary): number => cpuOf(node)?.value ?? 0;
  if (nodes.length < 2) return null;
  const node = nodes.reduce((most, one) => (percent(one) > percent(most) ? one : most));
  const cpu = cpuOf(node);
  if (!cpu || cpu.value < BUSY_PERCENT_MIN) return null;
  const text = viewStrings.busiest(node.label, formatMetricShort(cpu.format, cpu.value));
  return { kind: "busiest", text, id: node.id, metricId: cpu.id };
}
