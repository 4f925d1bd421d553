/** A peer fetches all metrics of only some hosts. The page tells it which hosts are on the screen (`GET api/screen`). */
import { fields, wholeNumber } from "../../core/protocol/parse";
import type { NodeSummary } from "../../core/protocol/protocol";
import { each, type Steps } from "../../core/steps";

/** Maximum number of other hosts from which a peer fetches all metrics. */
export const HOSTS_MAX = 64;

const HOST_SUFFIX = ";<host>";

/** The hosts of which the peer has only a summary. */
export interface Summaries {
  hosts: number;
  /** Age of the oldest summary. */
  ageSeconds: number;
}

/** The peer ids of the hosts that have the most of these nodes. */
export function* largestHosts(nodes: Iterable<NodeSummary>): Steps<string[]> {
  const counts = new Map<string, number>();
  yield* each(nodes, (node) => {
    for (const { id } of [node, ...node.parents]) {
      if (id.endsWith(HOST_SUFFIX)) counts.set(id, (counts.get(id) ?? 0) + 1);
    }
  });
  const largest = [...counts].sort(([, a], [, b]) => b - a).slice(0, HOSTS_MAX);
  return largest.map(([id]) => id.slice(0, -HOST_SUFFIX.length));
}

export function parseSummaries(raw: unknown): Summaries {
  const f = fields<"Screen">(raw);
  return { hosts: wholeNumber(f?.summaryHosts), ageSeconds: wholeNumber(f?.summaryAgeSeconds) };
}
