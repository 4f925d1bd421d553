/** The columns that a table of nodes can have, and their values. */
import { URLS } from "../../core/links/urls";
import { metricOf } from "../../core/model/metrics";
import { HIDDEN_ROWS } from "../../core/model/collections";
import { formatMetric, formatNumber, formatRate, formatValue } from "../../core/format";
import type { Graph } from "../../core/model/graph";
import { IMAGE_NAME, parentName } from "../../core/model/image";
import type { Traffic } from "../../core/model/node-traffic";
import type { MetadataRow, Metric, NodeSummary } from "../../core/protocol/protocol";
import { NAME } from "./sort";
import type { State } from "../../core/model/state";
import { alertOf, alertText, type Alert } from "../../core/model/status";
import { strings } from "../../core/strings";
import { tableStrings } from "./strings";

/** The exact value of a node in one column. Empty if the node has no value. */
export type Value = number | string;

/** What some columns need to know in addition to the node. */
export interface Context {
  graph: Graph;
  trafficOf: (id: string) => Traffic;
  /** Time from the `receivedMs` of a node to the moment that the table shows. It is negative if the user has gone back in time. */
  elapsedMs: (receivedMs: number) => number;
}

export interface Column {
  id: string;
  label: string;
  /** Unit of the exact values, for example `B/s`. Empty if they have none. */
  unit: string;
  numeric: boolean;
  /** Whether the values are lists of addresses, which the table shows as links. */
  hasLinks?: boolean;
  /** Whether the values are long texts whose end matters, such as images with their tags. */
  isWide?: boolean;
  /** Columns are shown by default in this order, as many as fit. 0 if the column is only shown on request. */
  importance: number;
  valueOf: (node: NodeSummary, context: Context) => Value;
  /** The used part of a capacity, from 0 to 1. The table shows it as a bar. */
  shareOf?: ((node: NodeSummary) => number) | undefined;
  /** Whether the value of a node is bad, and how bad. */
  alertOf?: (node: NodeSummary) => Alert;
  /** Formats a value that is not empty. `nowMs` is the current time by the peer's clock. */
  format: (value: Value, nowMs: number) => string;
}

/** The importance of metadata that is shown by default. */
const METADATA_IMPORTANCE: Readonly<Record<string, number>> = {
  pid: 10,
  docker_container_state_human: 10,
  state: 10,
  kubernetes_namespace: 11,
  stale_since: 11,
  kind: 12,
  proxy_urls: 13,
  ports: 31,
  docker_container_uptime: 30,
  uptime: 14,
  host_scope_version: 15,
  docker_container_ports: 31,
  cmdline: 31,
  docker_container_health: 32,
};

/** The metric with the percentage of failed requests. */
const ERRORS = "request_errors_percent";

const UNITS: Readonly<Record<string, string>> = {
  percent: "%",
  filesize: "B",
  rate: "B/s",
  duration: "s",
  latency: "s",
};

/** The metrics whose maximum is a capacity, with the shares from which they are high and critical. A busy CPU is not critical. */
const CAPACITIES: Readonly<Record<string, readonly [number, number]>> = {
  host_cpu_usage_percent: [0.9, Infinity],
  host_mem_usage_bytes: [0.85, 0.95],
  host_disk_usage_percent: [0.85, 0.95],
};

const PROBLEM: Column = {
  id: "problem",
  label: tableStrings.problem,
  unit: "",
  numeric: false,
  importance: 9,
  valueOf: alertText,
  alertOf,
  format: String,
};

/** All columns for which at least one node has a value, the most important first. */
export function columnsOf(nodes: Iterable<NodeSummary>, hasTraffic: boolean): Column[] {
  const metrics = new Map<string, Metric>();
  const metadata = new Map<string, MetadataRow>();
  const parents = new Set<string>();
  let hasProblems = false;
  for (const node of nodes) {
    hasProblems ||= alertOf(node) !== "";
    for (const metric of node.metrics) if (!metrics.has(metric.id)) metrics.set(metric.id, metric);
    for (const row of node.metadata) if (!metadata.has(row.id)) metadata.set(row.id, row);
    for (const parent of node.parents) parents.add(parent.topologyId);
  }
  const columns = [
    ...[...metrics.values()].sort((a, b) => a.priority - b.priority).map(metricColumn),
    ...(hasTraffic ? TRAFFIC : []),
    ...(hasProblems ? [PROBLEM] : []),
    ...NEIGHBOURS,
    ...[...parents]
      .sort()
      .map((id) => parentColumn(id, id === "containers-by-image" && metadata.has(IMAGE_NAME))),
    ...[...metadata.values()].sort((a, b) => a.priority - b.priority).map(metadataColumn),
  ];
  // A peer can send a row with the id of another column.
  const ids = new Set([NAME, ...HIDDEN_ROWS]);
  return columns
    .filter(({ id }) => !ids.has(id) && ids.add(id))
    .sort((a, b) => (a.importance || Infinity) - (b.importance || Infinity) || 0);
}

/** The head, and the exact values of each node, for a CSV file. */
export function nodeRows(
  nodes: readonly NodeSummary[],
  columns: readonly Column[],
  context: Context,
): string[][] {
  const head = columns.map(({ label, unit }) => (unit === "" ? label : `${label} (${unit})`));
  const rows = nodes.map((node) => [
    node.label,
    ...columns.map((column) => String(column.valueOf(node, context))),
  ]);
  return [[strings.name, ...head], ...rows];
}

/** See `elapsedMs` in {@link Context}. `shownMs` is the moment that the table shows, by the peer's clock. */
export function elapsedSince(receivedMs: number, shownMs: number, { pastMs, clockOffsetMs }: State): number {
  return pastMs === null ? Math.max(0, shownMs - clockOffsetMs - receivedMs) : shownMs - receivedMs;
}

/** The text of a node in one column. */
export function textOf(column: Column, node: NodeSummary, context: Context, nowMs: number): string {
  const value = column.valueOf(node, context);
  return value === "" ? "" : column.format(value, nowMs);
}

function metricColumn({ id, label, format }: Metric, place: number): Column {
  const limits = CAPACITIES[id];
  const shareOf = (node: NodeSummary): number => {
    const { value = 0, max = 0 } = metricOf(node, id) ?? {};
    return max > 0 ? Math.min(1, value / max) : 0;
  };
  return {
    id,
    label,
    unit: UNITS[format] ?? "",
    numeric: true,
    // Two metrics come first. For containers, these are CPU and memory. Requests follow the state, the image and the host.
    importance: place < 2 || limits ? 1 + place : id.startsWith("request") ? 12 : 0,
    valueOf: (node) => metricOf(node, id)?.value ?? "",
    shareOf: limits && shareOf,
    alertOf: (node) => {
      if (id === ERRORS) return (metricOf(node, id)?.value ?? 0) >= 1 ? "danger" : "";
      const [high = Infinity, critical = Infinity] = limits ?? [];
      return shareOf(node) >= critical ? "danger" : shareOf(node) >= high ? "warn" : "";
    },
    format: (value) => formatMetric(format, Number(value)),
  };
}

const TRAFFIC: readonly Column[] = (["received", "sent", "open"] as const).map((id, place) => ({
  id,
  label: tableStrings[id],
  unit: id === "open" ? "" : "B/s",
  numeric: true,
  importance: id === "open" ? 0 : 3 + place,
  valueOf: (node, { trafficOf }) => trafficOf(node.id)[id] ?? "",
  format: (value) => (id === "open" ? formatNumber : formatRate)(Number(value)),
}));

const NEIGHBOURS: readonly Column[] = (["clients", "servers"] as const).map((id, place) => ({
  id,
  label: tableStrings[id],
  unit: "",
  numeric: true,
  importance: 20 + place,
  valueOf: (node, { graph }) => graph.of(node.id)[id].length,
  format: (value) => formatNumber(Number(value)),
}));

function parentColumn(topologyId: string, isImage: boolean): Column {
  return {
    id: `in-${topologyId}`,
    label: strings.parentKinds[topologyId] ?? topologyId,
    unit: "",
    numeric: false,
    isWide: isImage,
    importance: isImage || topologyId === "hosts" ? 11 : 12,
    valueOf: (node) =>
      node.parents
        .filter((parent) => parent.topologyId === topologyId)
        .map((parent) => parentName(node, parent))
        .join(", "),
    format: String,
  };
}

function metadataColumn({ id, label, dataType }: MetadataRow): Column {
  const numeric = dataType === "number" || dataType === "duration" || dataType === "filesize";
  return {
    id,
    label,
    unit: UNITS[dataType] ?? "",
    numeric,
    hasLinks: dataType === URLS,
    importance: METADATA_IMPORTANCE[id] ?? 0,
    valueOf: ({ metadata, receivedMs, stale }, { elapsedMs }) => {
      const value = metadata.find((row) => row.id === id)?.value ?? "";
      const number = numeric && value !== "" ? Number(value) : NaN;
      if (!Number.isFinite(number)) return value;
      // The uptime grows. That of a silent host ends at the last contact.
      const grown = dataType === "duration" && !stale ? elapsedMs(receivedMs) / 1000 : 0;
      return number + Math.round(grown);
    },
    format: (value, nowMs) => formatValue(dataType, String(value), nowMs).text,
  };
}
