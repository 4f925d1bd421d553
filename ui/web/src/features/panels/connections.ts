/** Prepares the connections of a node for its details: which other nodes it uses, and who uses which of its ports. */
import { total, type Traffic } from "../../core/model/node-traffic";
import { quantity, wholeNumber } from "../../core/protocol/parse";
import type { ListeningPort } from "../../core/protocol/ports";
import type { Connection, ConnectionGroup, NodeDetail } from "../../core/protocol/node-details";
import type { Requests } from "../../core/protocol/requests";
import type { EdgeCard, NodeCard } from "../../core/model/url";

/** All connections with one other node at one port. */
export interface ConnectionRow extends Traffic {
  id: string;
  /** Name of the other end. Outside the cluster, this is its DNS name or address. */
  label: string;
  minor: string;
  protocol: string;
  /** The port to which the client connects. */
  port: number;
  /** The port on which the server listens. It differs from `port` if it is published. */
  serverPort: number;
  /** Path of the Unix socket that replaces the port. Otherwise empty. */
  socket: string;
  /** The Kubernetes Service that the client has used. Otherwise empty. */
  service: string;
  /** Number of connections that were open at any time in the last 15 seconds. */
  count: number | null;
  requests: Requests | null;
  /** The other node, if it has one. */
  node: NodeCard | null;
  /** The edge between both nodes. */
  edge: EdgeCard | null;
}

/** A port of the node, and who uses it. */
export interface PortRow extends Traffic {
  id: string;
  protocol: string;
  port: number;
  socket: string;
  /** `null` if the peer does not know who listens. */
  listener: ListeningPort | null;
  clients: ConnectionRow[];
}

const INCOMING = "incoming-connections";
const OUTGOING = "outgoing-connections";

const NONE = { rows: [], more: 0 };

/** The connections that the node has opened, and how many are not listed. */
export function serversOf(node: NodeDetail): { rows: ConnectionRow[]; more: number } {
  const group = node.connections.find(({ id }) => id === OUTGOING);
  return group ? { rows: rowsOf(node, group), more: group.more } : NONE;
}

/** The ports of the node by number, those with clients first, and how many connections are not listed. */
export function portsOf(node: NodeDetail): { rows: PortRow[]; more: number } {
  const group = node.connections.find(({ id }) => id === INCOMING);
  const ports = new Map<string, PortRow>();
  const portOf = (protocol: string, port: number, socket = ""): PortRow => {
    const id = `${String(port).padStart(5, "0")} ${protocol}${socket}`;
    const known = ports.get(id) ?? { id, protocol, port, socket, listener: null, clients: [], ...total([]) };
    ports.set(id, known);
    return known;
  };
  for (const listener of node.ports) portOf(listener.protocol, listener.port).listener = listener;
  for (const row of group ? rowsOf(node, group) : [])
    portOf(row.protocol, row.serverPort, row.socket).clients.push(row);
  const rows = [...ports.values()].map((port) => ({ ...port, ...total(port.clients) }));
  const isUnused = (row: PortRow): number => Number(row.clients.length === 0);
  rows.sort((a, b) => isUnused(a) - isUnused(b) || (a.id < b.id ? -1 : 1));
  return { rows, more: group?.more ?? 0 };
}

/** The names of the other nodes that use this one, in alphabetical order. */
export function clientsOf(node: NodeDetail): string[] {
  const connections = node.connections.find(({ id }) => id === INCOMING)?.connections ?? [];
  const names = connections.filter(({ nodeId }) => nodeId !== node.id).map(({ label, id }) => label || id);
  return [...new Set(names)].sort((a, b) => a.localeCompare(b));
}

function rowsOf(node: NodeDetail, group: ConnectionGroup): ConnectionRow[] {
  return group.connections.map((connection) => ({
    id: connection.id,
    ...namesOf(node, connection),
    protocol: connection.values["protocol"] || "tcp",
    port: wholeNumber(connection.values["port"]),
    serverPort: wholeNumber(connection.values["server_port"] ?? connection.values["port"]),
    socket: connection.values["socket"] ?? "",
    service: connection.values["service"] ?? "",
    count: quantity(connection.values["count"]),
    // A host has too many rows for a second line in each.
    requests: group.topologyId === "hosts" ? null : connection.requests,
    open: quantity(connection.values["open"]),
    sent: quantity(connection.values["sent"]),
    received: quantity(connection.values["received"]),
    ...cardsOf(node, group, connection.nodeId),
  }));
}

/**
 * If one end is outside the cluster, the peer lists each remote address by itself. The other ends would all be called "The
 * Internet", so their names and addresses come first.
 */
function namesOf(
  node: NodeDetail,
  { label, labelMinor, id, values }: Connection,
): { label: string; minor: string } {
  const name = label || id;
  const remote = values["name"] || values["remote"] || "";
  if (remote === name) return { label: name, minor: "" };
  if (remote === "") return { label: name, minor: labelMinor };
  return node.pseudo ? { label: name, minor: remote } : { label: remote, minor: name };
}

function cardsOf(
  { id }: NodeDetail,
  group: ConnectionGroup,
  other: string,
): { node: NodeCard | null; edge: EdgeCard | null } {
  const { topologyId } = group;
  if (other === "") return { node: null, edge: null };
  const [source, target] = group.id === INCOMING ? [other, id] : [id, other];
  return { node: { topologyId, id: other }, edge: { topologyId, source, target } };
}
