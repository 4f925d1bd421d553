/** Converts the value of a metric to the fill level of a node. */
import { metricOf, type FillLevel } from "../../core/model/metrics";
import type { Metric, NodeSummary } from "../../core/protocol/protocol";
import { roundUp } from "./round";

export type Scale =
  /** All nodes have the same scale. A node with the value `empty` or less is empty. */
  | { kind: "linear" | "logarithmic"; empty: number; full: number }
  /** Each node is full at its own maximum. */
  | { kind: "share" };

/** One metric on all nodes that have a value. */
export interface Fill {
  label: string;
  format: string;
  scale: Scale;
  /** By node id. */
  levels: Map<string, FillLevel>;
}

/** A full node has at least this share of its maximum. Otherwise the noise of idle nodes would fill them. */
const FULL_SHARE_MIN = 0.01;

/** In bytes per second. Health checks and logs of an idle container stay below `empty`. */
const RATES = { empty: 1024, fullMin: 1024 ** 2 };
const LOADS = { empty: 0.1, fullMin: 10 };

/** Returns `null` if no node has a value. */
export function fillOf(nodes: Iterable<NodeSummary>, metricId: string): Fill | null {
  const found = new Map<string, Metric>();
  for (const node of nodes) {
    const metric = metricOf(node, metricId);
    if (metric) found.set(node.id, metric);
  }
  const metrics = [...found.values()];
  if (!metrics[0]) return null;
  const { label, format } = metrics[0];
  const scale = scaleOf(metrics[0], metrics);
  const levels = new Map<string, FillLevel>();
  for (const [id, metric] of found)
    levels.set(id, { metricId, format, value: metric.value, level: levelOf(metric, scale) });
  return { label, format, scale, levels };
}

/**
 * Most containers use only a tiny share of their host, so the scale ends at a round value above the largest one. Rates and loads have
 * no maximum and differ by orders of magnitude, so their scale is logarithmic.
 */
function scaleOf({ id, format, group }: Metric, all: readonly Metric[]): Scale {
  const largest = all.reduce((most, { value }) => Math.max(most, value), 0);
  if (format === "rate") {
    // With a power of four at both ends, the middle of the scale is round too.
    const full = 4 ** Math.ceil(Math.log2(Math.max(largest, RATES.fullMin)) / 2);
    return { kind: "logarithmic", empty: RATES.empty, full };
  }
  if (group === "load" || id.startsWith("load"))
    return {
      kind: "logarithmic",
      empty: LOADS.empty,
      full: roundUp(format, Math.max(largest, LOADS.fullMin)),
    };
  if (id.startsWith("host_")) return { kind: "share" };
  const smallestMax = all.reduce((least, { max }) => Math.min(least, max), Infinity);
  return { kind: "linear", empty: 0, full: roundUp(format, Math.max(largest, smallestMax * FULL_SHARE_MIN)) };
}

/** From 0 (empty) to 1 (full). */
function levelOf({ value, max }: Metric, scale: Scale): number {
  if (scale.kind === "share") return max > 0 ? Math.min(1, Math.max(0, value / max)) : 0;
  const { kind, empty, full } = scale;
  if (value <= empty) return 0;
  return kind === "linear"
    ? (value - empty) / (full - empty)
    : Math.log(value / empty) / Math.log(full / empty);
}

/** The value that fills a node up to `level`. */
export function valueAt(level: number, { kind, empty, full }: Exclude<Scale, { kind: "share" }>): number {
  return kind === "linear" ? empty + level * (full - empty) : empty * (full / empty) ** level;
}
