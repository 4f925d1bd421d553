/** The connections of one edge. */
import { parseStats, type EdgeStats } from "./edges";
import {
  fields,
  list,
  nonEmptyText,
  quantity,
  record,
  shownText,
  text,
  timestamp,
  wholeNumber,
  type Fields,
} from "./parse";
import { parseMetric, type Metric } from "./protocol";
import { parseRequests, type Requests } from "./requests";

/** Statistics that are only available in the details. */
export interface DetailedEdgeStats extends EdgeStats {
  /** Connections opened since the edge was first seen. */
  opened: number | null;
  rttMicros: number | null;
  requests: Requests | null;
  /** The known counters, such as retransmitted segments. The peer names them. */
  counters: { id: string; label: string; value: number }[];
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
  /** Path of the Unix socket that replaces the port. Otherwise empty. */
  socket: string;
  client: RelationEnd;
  server: RelationEnd;
  /**
   * Address of the server as the client's host sees it. If only the server's host reports the relation, this is the client's
   * address.
   */
  address: string;
  /** The address and port that the client connected to, if address translation replaced them. Otherwise empty. */
  via: string;
  /** The Kubernetes Service that the client has used, such as `shop/web:80`. Otherwise empty. */
  service: string;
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
  /** The metrics of its requests. */
  metrics: Metric[];
  relations: Relation[];
  /** Number of relations that are missing in `relations`, because there are too many: see {@link RELATIONS_MAX}. */
  overflow: number;
}

/** Maximum number of relations listed for one edge. */
export const RELATIONS_MAX = 1000;

function parseDetailedStats(
  f: Fields<"ConnectionTraffic">,
  names: Fields<"CounterName">[],
): DetailedEdgeStats {
  return {
    ...parseStats(f),
    opened: quantity(f.opened),
    rttMicros: quantity(f.rttMicros),
    requests: parseRequests(f.requests),
    counters: names.flatMap(({ id, label }) => {
      const value = quantity(record(f)?.[text(id)]);
      return value === null ? [] : { id: text(id), label: text(label), value };
    }),
    firstSeenMs: timestamp(f.firstSeen),
    lastSeenMs: timestamp(f.lastSeen),
    seenBy: list(f.seenBy, nonEmptyText),
  };
}

function parseEnd(raw: unknown): EdgeEnd | null {
  const f = fields<"EdgeNode">(raw);
  const id = text(f?.id);
  return f && id !== "" ? { id, label: shownText(f.label) || id, labelMinor: shownText(f.labelMinor) } : null;
}

function parseRelationEnd(raw: unknown): RelationEnd {
  const f = fields<"RelationEnd">(raw) ?? {};
  const [id, topologyId] = [text(f.node), text(f.topology)];
  return {
    label: shownText(f.label) || id || "?",
    host: shownText(f.host),
    node: id !== "" && topologyId !== "" ? { topologyId, id } : null,
  };
}

function parseRelation(raw: unknown, names: Fields<"CounterName">[]): Relation | null {
  const f = fields<"RelationDetail">(raw);
  return (
    f && {
      ...parseDetailedStats(f, names),
      protocol: text(f.protocol) || "tcp",
      port: wholeNumber(f.port),
      socket: shownText(f.socket),
      client: parseRelationEnd(f.client),
      server: parseRelationEnd(f.server),
      address: text(f.address),
      via: text(f.via),
      service: shownText(f.service),
      masquerade: text(f.masquerade),
      name: shownText(f.name),
      reportedBy: list(f.reportedBy, (host) => shownText(host) || null),
    }
  );
}

/** Parses `GET api/edge/{source}/{target}`. Returns `null` if the response has no edge. */
export function parseEdge(raw: unknown): EdgeDetail | null {
  const f = fields<"EdgeDetail">(raw);
  const source = parseEnd(f?.source);
  const target = parseEnd(f?.target);
  if (!f || !source || !target) return null;
  const names = list(f.counters, fields<"CounterName">);
  const relations = list(f.relations, (relation) => parseRelation(relation, names));
  return {
    ...parseDetailedStats(f, names),
    source,
    target,
    metrics: list(f.metrics, parseMetric),
    relations: relations.slice(0, RELATIONS_MAX),
    overflow: wholeNumber(f.more) + Math.max(0, relations.length - RELATIONS_MAX),
  };
}
