/** Edge data from the peer: short statistics for all edges of a map, and details of the connections of one edge. */
import {
  wholeNumber,
  fields,
  quantity,
  list,
  timestamp,
  nonEmptyText,
  shownText,
  text,
  type Fields,
} from "./parse";
import { parseStale, type Stale } from "./protocol";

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

/** Statistics that are only available in the details. */
export interface DetailedEdgeStats extends EdgeStats {
  /** Connections opened since the edge was first seen. */
  opened: number | null;
  rttMicros: number | null;
  retransmits: number | null;
  /** Milliseconds since the Unix epoch, by the peer's clock. */
  firstSeenMs: number | null;
  lastSeenMs: number | null;
  /** Names of the data sources that saw the connections, for example `eBPF`. */
  seenBy: string[];
}

/** A node at one end of an edge. */
export interface EdgeEnd {
  id: string;
  label: string;
  labelMinor: string;
}

/** One end of a relation. It is usually a process, even if the edge connects containers or hosts. */
export interface RelationEnd {
  label: string;
  host: string;
  /** The node of this end, if it has one. */
  node: { topologyId: string; id: string } | null;
}

/** The connections of one client to one port of one server. */
export interface Relation extends DetailedEdgeStats {
  protocol: string;
  port: number;
  client: RelationEnd;
  server: RelationEnd;
  /**
   * Address of the server as the client's host sees it. If only the server's host reports the relation, this is the client's
   * address.
   */
  address: string;
  /** The address and port that the client connected to, if address translation replaced them. Otherwise empty. */
  via: string;
  /** The client's address as the server sees it, if address translation replaced it. Otherwise empty. */
  masquerade: string;
  /** DNS name of `address`. */
  name: string;
  /** Names of the hosts that report the relation. */
  reportedBy: string[];
}

export interface EdgeDetail extends DetailedEdgeStats {
  source: EdgeEnd;
  target: EdgeEnd;
  relations: Relation[];
  /** Number of relations that are missing in `relations`, because there are too many: see {@link RELATIONS_MAX}. */
  overflow: number;
}

/** Maximum number of relations listed for one edge. */
export const RELATIONS_MAX = 1000;

function parseStats(f: Fields): EdgeStats {
  return {
    open: quantity(f["open"]),
    sent: quantity(f["sent"]),
    received: quantity(f["received"]),
    // If the peer sends no `confirmed`, the edge counts as confirmed.
    confirmed: f["confirmed"] !== false,
    fading: f["fading"] === true,
    stale: parseStale(f["stale"]),
  };
}

function parseDetailedStats(f: Fields): DetailedEdgeStats {
  return {
    ...parseStats(f),
    opened: quantity(f["opened"]),
    rttMicros: quantity(f["rttMicros"]),
    retransmits: quantity(f["retransmits"]),
    firstSeenMs: timestamp(f["firstSeen"]),
    lastSeenMs: timestamp(f["lastSeen"]),
    seenBy: list(f["seenBy"], nonEmptyText),
  };
}

/** The statistics of one edge in a message of `GET api/live`. `source` and `target` are the keys of its nodes. */
export interface KeyedStats {
  source: number;
  target: number;
  stats: EdgeStats;
}

/** Parses the field `edges` of a message: an object with a column for each statistic. */
export function parseEdgeColumns(raw: unknown): KeyedStats[] {
  const columns = Object.entries(fields(raw) ?? {});
  const row: Fields = {};
  return list(fields(raw)?.["sources"], wholeNumber).map((source, i) => {
    for (const [name, values] of columns) row[name] = Array.isArray(values) ? values[i] : null;
    const stats = parseStats(row);
    if (row["ports"]) stats.ports = list(row["ports"], wholeNumber);
    return { source, target: wholeNumber(row["targets"]), stats };
  });
}

function parseEnd(raw: unknown): EdgeEnd | null {
  const f = fields(raw);
  const id = text(f?.["id"]);
  return f && id !== ""
    ? { id, label: shownText(f["label"]) || id, labelMinor: shownText(f["labelMinor"]) }
    : null;
}

function parseRelationEnd(raw: unknown): RelationEnd {
  const f = fields(raw) ?? {};
  const [id, topologyId] = [text(f["node"]), text(f["topology"])];
  return {
    label: shownText(f["label"]) || id || "?",
    host: shownText(f["host"]),
    node: id !== "" && topologyId !== "" ? { topologyId, id } : null,
  };
}

function parseRelation(raw: unknown): Relation | null {
  const f = fields(raw);
  return (
    f && {
      ...parseDetailedStats(f),
      protocol: text(f["protocol"]) || "tcp",
      port: wholeNumber(f["port"]),
      client: parseRelationEnd(f["client"]),
      server: parseRelationEnd(f["server"]),
      address: text(f["address"]),
      via: text(f["via"]),
      masquerade: text(f["masquerade"]),
      name: shownText(f["name"]),
      reportedBy: list(f["toldBy"], (host) => shownText(host) || null),
    }
  );
}

/** Parses `GET api/edge/{source}/{target}`. Returns `null` if the response has no edge. */
export function parseEdge(raw: unknown): EdgeDetail | null {
  const f = fields(raw);
  const source = parseEnd(f?.["source"]);
  const target = parseEnd(f?.["target"]);
  if (!f || !source || !target) return null;
  const relations = list(f["relations"], parseRelation);
  return {
    ...parseDetailedStats(f),
    source,
    target,
    relations: relations.slice(0, RELATIONS_MAX),
    overflow: wholeNumber(f["more"]) + Math.max(0, relations.length - RELATIONS_MAX),
  };
}

/** Bytes per second in both directions together. `null` if both are unknown. */
export function traffic({ sent, received }: Pick<EdgeStats, "sent" | "received">): number | null {
  return sent === null && received === null ? null : (sent ?? 0) + (received ?? 0);
}

/** The statistics of two edges together. */
export function sumOfStats(a: EdgeStats, b: EdgeStats): EdgeStats {
  const add = (x: number | null, y: number | null): number | null =>
    x === null && y === null ? null : (x ?? 0) + (y ?? 0);
  return {
    ports: mergePorts(a.ports, b.ports),
    open: add(a.open, b.open),
    sent: add(a.sent, b.sent),
    received: add(a.received, b.received),
    confirmed: a.confirmed || b.confirmed,
    fading: a.fading && b.fading,
    stale: a.stale && b.stale,
  };
}

/** The ports that are in one of two lists, in ascending order. */
export function mergePorts(a: readonly number[] = [], b: readonly number[] = []): readonly number[] {
  return b.every((port) => a.includes(port)) ? a : [...new Set([...a, ...b])].sort((x, y) => x - y);
}
