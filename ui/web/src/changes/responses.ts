/** Types and parsers for the responses of `api/changes`, `api/ports` and `api/unused`. ui/api/openapi.json describes them. */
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
} from "../protocol/parse";

/** What all hosts have responded to one query. All times are by the peer's clock. */
export interface Report<Row> {
  timeMs: number;
  rows: Row[];
  /** Number of further rows that did not fit into the response. */
  omitted: number;
  /** At least one host knows nothing before this time. */
  knownSinceMs: number | null;
  /** Number of hosts that have responded. */
  hosts: number;
  silentHosts: HostProblem[];
  /** Hosts whose response is incomplete. */
  problems: HostProblem[];
}

export interface HostProblem {
  name: string;
  reason: string;
}

/** A service, container, image, program, host, or something outside the cluster. */
export interface End {
  kind: string;
  name: string;
  /** The name with its project: `shop/web`. */
  label: string;
  /** Empty outside the cluster. */
  host: string;
}

/** Ids of the nodes that a row is about, in the topology of the query. */
export interface RowNodes {
  subject: string[];
  client: string[];
  server: string[];
}

export interface Relation {
  client: End;
  server: End;
  protocol: string;
  port: number;
  programs: string[];
  addresses: string[];
  lastSeenMs: number;
  connections: number;
  /** In both directions together. */
  bytes: number;
  hoursSeen: number;
}

export interface Change {
  atMs: number;
  /** For example `container-replaced`. */
  kind: string;
  subject: End;
  detail: string;
  relation: Relation | null;
  nodes: RowNodes;
}

export interface MissingRelation extends Relation {
  /** Length of the period that `hoursSeen` belongs to. */
  hours: number;
  nodes: RowNodes;
}

/** From where a port can be reached. Each one includes those before it. */
export const REACHES = ["container", "host", "container-networks", "network"] as const;

export interface OpenPort {
  owner: End;
  program: string;
  protocol: string;
  port: number;
  addresses: string[];
  /** Addresses and ports of the host that lead to this port. */
  published: string[];
  reachable: (typeof REACHES)[number];
  networks: string[];
  /** The most recent one is first. */
  users: { client: End; connections: number; lastSeenMs: number }[];
  moreUsers: number;
  /** Why the port can have clients that scope does not see. Empty if it sees all. */
  blindSpot: string;
  isNeedlesslyPublished: boolean;
  nodes: RowNodes;
}

export interface UnusedContainer {
  subject: End;
  id: string;
  name: string;
  image: string;
  lastUsedMs: number | null;
  listens: boolean;
  lastOutgoingMs: number | null;
  memoryBytes: number | null;
  nodes: RowNodes;
}

export const parseChanges = reportOf("changes", (f: Fields<"Located_Change">): Change => {
  const relation = fields<"SeenRelation">(f.relation);
  return {
    atMs: timestamp(f.at) ?? 0,
    kind: text(f.kind),
    subject: parseEnd(f.subject),
    detail: shownText(f.detail),
    relation: relation && parseRelation(relation),
    nodes: parseNodes(f),
  };
});

export const parseMissing = reportOf("missing", (f: Fields<"Located_MissingRelation">): MissingRelation => ({
  ...parseRelation(f),
  hours: wholeNumber(f.hours),
  nodes: parseNodes(f),
}));

export const parsePorts = reportOf("ports", (f: Fields<"Located_OpenPort">): OpenPort => ({
  owner: parseEnd(f.owner),
  program: shownText(f.program),
  protocol: shownText(f.protocol),
  port: wholeNumber(f.port),
  addresses: list(f.addresses, shownText),
  published: list(f.published, shownText),
  // An unknown value must not make a port look safer than it may be.
  reachable: REACHES.find((reach) => reach === f.reachable) ?? "network",
  networks: list(f.networks, shownText),
  users: list(f.users, fields<"PortUser">).map((user) => ({
    client: parseEnd(user.client),
    connections: wholeNumber(user.connections),
    lastSeenMs: timestamp(user.lastSeen) ?? 0,
  })),
  moreUsers: wholeNumber(f.moreUsers),
  blindSpot: shownText(f.blindSpot),
  isNeedlesslyPublished: f.isNeedlesslyPublished === true,
  nodes: parseNodes(f),
}));

export const parseUnused = reportOf("unused", (f: Fields<"Located_UnusedContainer">): UnusedContainer => ({
  subject: parseEnd(f.subject),
  id: text(f.id),
  name: shownText(f.name),
  image: shownText(f.image),
  lastUsedMs: timestamp(f.lastUsed),
  listens: f.listens === true,
  lastOutgoingMs: timestamp(f.lastOutgoing),
  memoryBytes: quantity(f.memoryBytes),
  nodes: parseNodes(f),
}));

/** Makes the parser of a response that has its rows in the field `key`. */
function reportOf<F, Row>(
  key: keyof Fields<"QueryResponse">,
  parseRow: (f: F) => Row,
): (raw: unknown) => Report<Row> {
  return (raw) => {
    const f = fields<"QueryResponse">(raw) ?? {};
    return {
      timeMs: timestamp(f.time) ?? 0,
      rows: list(f[key], (row) => record(row) as F | null).map(parseRow),
      omitted: wholeNumber(f.omitted),
      knownSinceMs: timestamp(f.knownSince),
      hosts: wholeNumber(f.hosts),
      silentHosts: list(f.silentHosts, fields<"HostNote">).map(parseProblem),
      problems: list(f.problems, fields<"HostNote">).map(parseProblem),
    };
  };
}

function parseProblem(f: Fields<"HostNote">): HostProblem {
  return { name: shownText(f.name) || shownText(f.id), reason: shownText(f.reason) };
}

function parseEnd(raw: unknown): End {
  const f = fields<"End">(raw) ?? {};
  const [project, name] = [shownText(f.project), shownText(f.name)];
  const label = project === "" ? name : `${project}/${name}`;
  return { kind: text(f.kind), name, label, host: shownText(f.host) };
}

function parseRelation(f: Fields<"SeenRelation">): Relation {
  return {
    client: parseEnd(f.client),
    server: parseEnd(f.server),
    protocol: shownText(f.protocol),
    port: wholeNumber(f.port),
    programs: list(f.programs, shownText),
    addresses: list(f.addresses, shownText),
    lastSeenMs: timestamp(f.lastSeen) ?? 0,
    connections: wholeNumber(f.connections),
    bytes: wholeNumber(f.bytesSent) + wholeNumber(f.bytesReceived),
    hoursSeen: wholeNumber(f.hoursSeen),
  };
}

function parseNodes(row: Pick<Fields<"Located_Change">, "nodes">): RowNodes {
  const ids = (role: keyof Fields<"RowNodes">): string[] => list(row.nodes?.[role], nonEmptyText);
  return { subject: ids("subject"), client: ids("client"), server: ids("server") };
}
