/**
 * The map can fill its nodes up to a level that shows one metric. This file lists the metrics to choose from, and computes
 * the fill level of each node.
 */
import type { Metric, NodeSummary } from "./protocol";

export interface MetricChoice {
  id: string;
  label: string;
}

/** The metrics for which at least one node has a value, the most important first. */
export function metricChoices(nodes: Iterable<NodeSummary>): MetricChoice[] {
  const found = new Map<string, Metric>();
  for (const node of nodes) {
    for (const metric of node.metrics) {
      if (!metric.valueEmpty && !found.has(metric.id)) found.set(metric.id, metric);
    }
  }
  return [...found.values()]
    .sort((a, b) => a.priority - b.priority || a.label.localeCompare(b.label))
    .map(({ id, label }) => ({ id, label }));
}

export interface FillLevel {
  /** From 0 (empty) to 1 (full). */
  level: number;
  value: number;
  format: string;
}

/**
 * The fill level of each node for one metric. The node with the largest value is full, because most containers use only a tiny
 * share of their host. Hosts are full at their maximum. Load has no maximum and varies widely, so its scale is logarithmic.
 */
export function fillLevels(
  nodes: ReadonlyMap<string, NodeSummary>,
  metricId: string,
): Map<string, FillLevel> {
  const found = new Map<string, Metric>();
  let largest = 0;
  if (metricId === "") return new Map();
  for (const node of nodes.values()) {
    const metric = node.metrics.find((entry) => entry.id === metricId && !entry.valueEmpty);
    if (!metric) continue;
    found.set(node.id, metric);
    largest = Math.max(largest, metric.value);
  }
  const levelOf = new Map<string, FillLevel>();
  for (const [id, metric] of found) {
    levelOf.set(id, { level: level(metric, largest), value: metric.value, format: metric.format });
  }
  return levelOf;
}

/** A full node has at least this share of its maximum. Otherwise the noise of idle nodes would fill them. */
const FULL_SHARE_MIN = 0.01;

function level(metric: Metric, largest: number): number {
  const max = metric.id.startsWith("host_") ? metric.max : Math.max(largest, metric.max * FULL_SHARE_MIN);
  if (max <= 0) return 0;
  const share =
    metric.group === "load" || metric.id.startsWith("load")
      ? Math.log1p(metric.value) / Math.log1p(Math.max(largest, metric.value, 1))
      : metric.value / max;
  return Math.min(1, Math.max(0, share));
}

/** The current CPU usage of a node, if it has one. */
export function cpuOf({ metrics }: NodeSummary): Metric | undefined {
  return metrics.find(({ label, valueEmpty }) => label === "CPU" && !valueEmpty);
}
