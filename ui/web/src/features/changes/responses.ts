/** Types and parsers for the responses of `api/changes`. ui/api/openapi.json describes them. */
import {
  fields,
  list,
  nonEmptyText,
  shownText,
  text,
  timestamp,
  wholeNumber,
  type Fields,
} from "../../core/protocol/parse";
import { parseDifference, type Difference } from "../../core/protocol/problems";

/** What all hosts have responded to one query. All times are by the peer's clock. */
export interface Report {
  timeMs: number;
  /** Between the period and the time before it. The most telling one is first. */
  differences: Difference[];
  rows: Change[];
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

export interface Connection {
  client: End;
  server: End;
  protocol: string;
  port: number;
  /** Empty if it is unknown. */
  program: string;
  /** The address of the end that is not on the reporting host. Can be empty. */
  address: string;
}

export interface Change {
  atMs: number;
  /** For example `container-replaced`. */
  kind: string;
  subject: End;
  detail: string;
  connection: Connection | null;
  nodes: RowNodes;
}

export function parseChanges(raw: unknown): Report {
  const f = fields<"QueryResponse">(raw) ?? {};
  return {
    timeMs: timestamp(f.time) ?? 0,
    differences: list(f.differences, parseDifference),
    rows: list(f.changes, fields<"Located_Change">).map(parseChange),
    omitted: wholeNumber(f.omitted),
    knownSinceMs: timestamp(f.knownSince),
    hosts: wholeNumber(f.hosts),
    silentHosts: list(f.silentHosts, fields<"HostNote">).map(parseProblem),
    problems: list(f.problems, fields<"HostNote">).map(parseProblem),
  };
}

function parseChange(f: Fields<"Located_Change">): Change {
  const connection = fields<"NewConnection">(f.connection);
  return {
    atMs: timestamp(f.at) ?? 0,
    kind: text(f.kind),
    subject: parseEnd(f.subject),
    detail: shownText(f.detail),
    connection: connection && parseConnection(connection),
    nodes: parseNodes(f),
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

function parseConnection(f: Fields<"NewConnection">): Connection {
  return {
    client: parseEnd(f.client),
    server: parseEnd(f.server),
    protocol: shownText(f.protocol),
    port: wholeNumber(f.port),
    program: shownText(f.program),
    address: shownText(f.address),
  };
}

function parseNodes(row: Pick<Fields<"Located_Change">, "nodes">): RowNodes {
  const ids = (role: keyof Fields<"RowNodes">): string[] => list(row.nodes?.[role], nonEmptyText);
  return { subject: ids("subject"), client: ids("client"), server: ids("server") };
}
