/** Loads the stored metrics that show how a problem began. */
import { CONTAINER, HOST } from "../../core/protocol/ids";
import type { Span } from "../history/axis";
import { loadCharts, type Chart } from "../charts/stored-metrics";
import { rfc3339, SECOND_MS } from "../../core/times";
import { workloadOf } from "../../core/model/collections";
import type { NodeCard } from "../../core/model/url";
import { detailUrl, get, optionsAt } from "../../core/net/api";
import { parseDetail } from "../../core/protocol/node-details";
import type { Problem, SymptomEndpoint } from "../../core/protocol/problems";

/** A node that has ended no longer describes its metrics, so their labels are here. */
const HARM = [
  { id: "request_errors_percent", label: "Errors", format: "percent" },
  { id: "request_latency_seconds", label: "Latency (p95)", format: "latency" },
];
const USAGE = [
  { id: "docker_cpu_total_usage", label: "CPU", format: "percent" },
  { id: "docker_memory_usage", label: "Memory", format: "filesize" },
  { id: "host_cpu_usage_percent", label: "CPU", format: "percent" },
  { id: "host_mem_usage_bytes", label: "Memory", format: "filesize" },
  { id: "host_disk_usage_percent", label: "Disk", format: "percent" },
];

/** A container that is gone now has existed this long before or after the beginning. */
const NEAR_MS = 20 * SECOND_MS;

export interface ProblemChart extends Chart {
  name: string;
  metric: { label: string; format: string };
}

/** The requests of the outermost affected server, and the usage of the subject. */
export async function chartsOf(problem: Problem, span: Span, signal: AbortSignal): Promise<ProblemChart[]> {
  const period = { rangeMs: span.toMs - span.fromMs, nowMs: span.toMs, moment: rfc3339(span.toMs) };
  const load = async (
    endpoint: SymptomEndpoint | undefined,
    metrics: typeof HARM,
  ): Promise<ProblemChart[]> => {
    const found = endpoint && (await findNode(endpoint, problem.sinceMs, signal));
    if (!found) return [];
    const { card, seenAt } = found;
    const stored = await loadCharts(card, { ...period, seenAt }, signal);
    return metrics.map((metric) => ({ ...stored.chartOf(metric.id), name: endpoint.name, metric }));
  };
  const outermost = problem.steps.filter(({ impact }) => impact !== "").at(-1);
  const charts = await Promise.all([load(outermost, HARM), load(problem.parties[0], USAGE)]);
  return charts.flat().filter(({ samples }) => samples.length > 0);
}

/** Prefers the workload of a container, because its charts outlast a deployment. */
async function findNode(
  { host, container }: SymptomEndpoint,
  sinceMs: number,
  signal: AbortSignal,
): Promise<{ card: NodeCard; seenAt: string } | null> {
  if (host === "") return null;
  if (container === "") return { card: { topologyId: "hosts", id: host + HOST }, seenAt: "" };
  const card = { topologyId: "containers", id: container + CONTAINER };
  for (const seenAt of ["", rfc3339(sinceMs - NEAR_MS), rfc3339(sinceMs + NEAR_MS)]) {
    const response = await get(detailUrl(document.baseURI, card, optionsAt({}, seenAt)), signal);
    const node = response.type === "ok" ? parseDetail(response.body) : null;
    if (node) return { card: workloadOf(node) ?? card, seenAt };
  }
  return null;
}
