/** Short statistics for all edges of a map. The details of one edge are in `edge-details.ts`. */
import { fields, list, quantity, record, wholeNumber, type Fields } from "./parse";
import { parseStale, type Stale } from "./protocol";
import { each, type Steps } from "../steps";

/** Statistics of an edge or of one of its relations. A number is `null` if it is unknown. */
export interface EdgeStats {
  /** The ports of the server in ascending order. Only the live stream has them. */
  ports?: readonly number[];
  /** Number of connections that are open now. */
  open: number | null;
  /** Bytes per second from source to target. */
  sent: number | null;
  /** Bytes per second from target to source. */
  received: number | null;
  /** Requests per second. Only the live stream has it. */
  requestRate?: number | undefined;
  /** The share of failed requests, and the 95th percentile of their latency. The live stream has them only if they are high. */
  errorPercent?: number | undefined;
  p95Micros?: number | undefined;
  /** Whether both ends report the connections. For an edge, one confirmed relation is enough. */
  confirmed: boolean;
  /** Whether no connection was seen in the last few seconds. The edge is removed soon, unless a connection is seen again. */
  fading: boolean;
  /** Set if all hosts that report the edge are silent. */
  stale: Stale | null;
}

/** Statistics of the edges of a map, by {@link edgeKey}. */
export type StatsByEdge = ReadonlyMap<string, EdgeStats>;

export const NO_EDGE_STATS: StatsByEdge = new Map();

export function parseStats(
  f: Partial<Record<keyof Fields<"ConnectionTraffic"> & keyof Fields<"EdgeColumns">, unknown>>,
): EdgeStats {
  return {
    open: quantity(f.open),
    sent: quantity(f.sent),
    received: quantity(f.received),
    // If the peer sends no `confirmed`, the edge counts as confirmed.
    confirmed: f.confirmed !== false,
    fading: f.fading === true,
    stale: parseStale(f.stale),
  };
}

/**
 * Parses the field `edges` of a message of `GET api/live`: an object with a column for each statistic. Calls `visit` for each edge,
 * with the keys of its nodes.
 */
export function parseEdgeColumns(
  raw: unknown,
  visit: (source: number, target: number, stats: EdgeStats) => void,
): Steps {
  const columns = Object.entries(record(raw) ?? {}) as [keyof Fields<"EdgeColumns">, unknown][];
  const row: Partial<Record<keyof Fields<"EdgeColumns">, unknown>> = {};
  return each(list(fields<"EdgeColumns">(raw)?.sources, wholeNumber), (source, i) => {
    for (const [name, values] of columns) row[name] = Array.isArray(values) ? values[i] : null;
    const stats = parseStats(row);
    if (row.ports) stats.ports = list(row.ports, wholeNumber);
    for (const figure of ["requestRate", "errorPercent", "p95Micros"] as const) {
      const value = row[figure];
      if (typeof value === "number") stats[figure] = value;
    }
    visit(source, wholeNumber(row.targets), stats);
  });
}

/** Bytes per second in both directions together. `null` if both are unknown. */
export function traffic({ sent, received }: Pick<EdgeStats, "sent" | "received">): number | null {
  return sent === null && received === null ? null : (sent ?? 0) + (received ?? 0);
}

/** The statistics of two edges together. Percentiles cannot be added, so the latency is that of the slower edge. */
export function sumOfStats(a: EdgeStats, b: EdgeStats): EdgeStats {
  const add = (x: number | null, y: number | null): number | null =>
    x === null && y === null ? null : (x ?? 0) + (y ?? 0);
  const requestRate = add(a.requestRate ?? null, b.requestRate ?? null) ?? undefined;
  const errorsOf = (one: EdgeStats): number => (one.errorPercent ?? 0) * (one.requestRate ?? 0);
  return {
    ports: mergePorts(a.ports, b.ports),
    open: add(a.open, b.open),
    sent: add(a.sent, b.sent),
    received: add(a.received, b.received),
    requestRate,
    errorPercent: (errorsOf(a) + errorsOf(b)) / (requestRate ?? 0) || undefined,
    p95Micros: Math.max(a.p95Micros ?? 0, b.p95Micros ?? 0) || undefined,
    confirmed: a.confirmed || b.confirmed,
    fading: a.fading && b.fading,
    stale: a.stale && b.stale,
  };
}

/** The ports that are in one of two lists, in ascending order. */
function mergePorts(a: readonly number[] = [], b: readonly number[] = []): readonly number[] {
  return b.every((port) => a.includes(port)) ? a : [...new Set([...a, ...b])].sort((x, y) => x - y);
}
