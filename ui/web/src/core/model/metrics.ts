/**
 * The map can fill its nodes up to a level that shows one metric. This file lists the metrics to choose from.
 * `map/metrics/scale.ts` computes the levels.
 */
import type { Metric, NodeSummary } from "../protocol/protocol";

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
  metricId: string;
  /** From 0 (empty) to 1 (full). */
  level: number;
  value: number;
  format: string;
}

/** `undefined` if the node has no current value. */
export function metricOf(node: NodeSummary, metricId: string): Metric | undefined {
  return node.metrics.find(({ id, valueEmpty }) => id === metricId && !valueEmpty);
}

/** The current CPU usage of a node, if it has one. */
export function cpuOf({ metrics }: NodeSummary): Metric | undefined {
  return metrics.find(({ label, valueEmpty }) => label === "CPU" && !valueEmpty);
}
