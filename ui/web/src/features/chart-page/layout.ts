/** Which metrics share a chart, and the order of the charts. `topology/history/src/trends/readings.rs` has the metrics. */
import type { ChartContent, Point } from "../charts/series";
import { chartStrings } from "../charts/strings";

/** The samples of a metric. `object` is the disk, sensor, workload or host, if it has several lines. */
export interface Line {
  metric: string;
  object: string;
  samples: readonly Point[];
}

interface ChartKind {
  title: string;
  format: string;
  /** The metrics, each with the label of its line. */
  metrics: Readonly<Record<string, string>>;
  /** A number, or the metric that has it. */
  limit?: number | string;
  isStacked?: boolean;
}

const MEMORY_LIMIT = "memory_limit_bytes";

const DISK_SPACE: ChartKind = {
  title: "Disk space",
  format: "percent",
  metrics: { disk_space_percent: "" },
  limit: 100,
};

// prettier-ignore
const OF_HOSTS: readonly ChartKind[] = [
  { title: "CPU", format: "percent", metrics: { host_cpu_usage_percent: "" }, limit: 100 },
  { title: "Memory", format: "filesize", metrics: { host_mem_usage_bytes: "" }, limit: MEMORY_LIMIT },
  { title: "CPU by workload", format: "percent", metrics: { docker_cpu_total_usage: chartStrings.others }, isStacked: true },
  { title: "Memory by workload", format: "filesize", metrics: { docker_memory_usage: chartStrings.others }, isStacked: true },
  { ...DISK_SPACE, metrics: { disk_space_percent: "", host_disk_usage_percent: "fullest disk" } },
  { title: "Disk IO", format: "rate", metrics: { host_disk_read: "read", host_disk_written: "written" } },
  { title: "Network", format: "rate", metrics: { host_network_received: "received", host_network_sent: "sent" } },
  { title: "Load", format: "", metrics: { load1: "" } },
  { title: "Swap", format: "filesize", metrics: { host_swap_bytes: "" }, limit: "swap_limit_bytes" },
  { title: "Temperature", format: "celsius", metrics: { host_temperature_celsius: "" } },
];

// prettier-ignore
const OF_OTHERS: readonly ChartKind[] = [
  { title: "CPU", format: "percent", metrics: { docker_cpu_total_usage: "", process_cpu_usage_percent: "" } },
  { title: "Memory", format: "filesize", metrics: { docker_memory_usage: "", process_memory_usage_bytes: "" }, limit: MEMORY_LIMIT },
  { title: "Requests per second", format: "", metrics: { requests_per_second: "" } },
  { title: "Errors", format: "percent", metrics: { request_errors_percent: "" } },
  { title: "Latency (p95)", format: "latency", metrics: { request_latency_seconds: "" } },
  { title: "Network", format: "rate", metrics: { docker_network_received: "received", docker_network_sent: "sent" } },
  { title: "Disk IO", format: "rate", metrics: { docker_disk_read: "read", docker_disk_written: "written" } },
  DISK_SPACE,
  { title: "Restarts", format: "integer", metrics: { restarts: "" } },
  { title: "Open files", format: "integer", metrics: { open_files_count: "" } },
  { title: "Uptime", format: "percent", metrics: { site_up_percent: "" }, limit: 100 },
  { title: "Response time", format: "latency", metrics: { site_response_seconds: "" } },
];

/** The charts that have samples. `memoryLimit` counts if no line has that limit. */
export function chartsOf(
  all: readonly Line[],
  gapMs: number,
  isHost: boolean,
  memoryLimit?: number,
): ChartContent[] {
  const latest = (id: string): number | undefined =>
    all.find(({ metric }) => metric === id)?.samples.at(-1)?.peak ??
    (id === MEMORY_LIMIT ? memoryLimit : undefined);
  return (isHost ? OF_HOSTS : OF_OTHERS).flatMap(({ metrics, limit, ...kind }) => {
    const own = all.filter(({ metric, samples }) => Object.hasOwn(metrics, metric) && samples.length > 0);
    // The single disks replace the line of the fullest one.
    const named = own.filter(({ object }) => object !== "");
    const shown = named.length > 0 && !kind.isStacked ? named : own;
    const lines = shown.map(({ metric, object, samples }) => ({
      label: object || (metrics[metric] ?? ""),
      samples,
    }));
    return lines.length > 0
      ? { ...kind, lines, gapMs, limit: typeof limit === "string" ? latest(limit) : limit }
      : [];
  });
}
