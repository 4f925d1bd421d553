/** The details of one node. Like the parsers of `protocol.ts`, these never throw. */
import { fields, list, number, record, shownText, text, wholeNumber, withId, type Fields } from "./parse";
import { parsePort, type ListeningPort } from "./ports";
import { parseNode, type NodeSummary } from "./protocol";
import { parseRequests, type Requests } from "./requests";

export interface Column {
  id: string;
  label: string;
  dataType: string;
  defaultSort: boolean;
}

export interface MetadataTable {
  id: string;
  label: string;
  rows: { id: string; entries: Record<string, string> }[];
  /** Number of rows that the peer left out. */
  truncationCount: number;
}

export interface ChildGroup {
  topologyId: string;
  label: string;
  columns: Column[];
  nodes: NodeSummary[];
}

export interface Connection {
  id: string;
  nodeId: string;
  label: string;
  labelMinor: string;
  requests: Requests | null;
  values: Record<string, string>;
}

export interface ConnectionGroup {
  id: string;
  topologyId: string;
  label: string;
  columns: Column[];
  connections: Connection[];
  /** Number of rows that the peer left out. */
  more: number;
}

export interface NodeDetail extends NodeSummary {
  tables: MetadataTable[];
  children: ChildGroup[];
  connections: ConnectionGroup[];
  /** Empty if the peer does not know them, for example because it is older than the page. */
  ports: ListeningPort[];
}

function texts(raw: unknown): Record<string, string> {
  return Object.fromEntries(Object.entries(record(raw) ?? {}).map(([key, value]) => [key, shownText(value)]));
}

const parseColumn = withId("id", (f: Fields<"TableColumn">, id): Column => ({
  id,
  label: shownText(f.label) || id,
  dataType: text(f.dataType),
  defaultSort: f.defaultSort === true,
}));

const parseTable = withId("id", (f: Fields<"MetadataTable">, id): MetadataTable => ({
  id,
  label: shownText(f.label) || id,
  rows: list(
    f.rows,
    withId("id", (row: Fields<"MetadataTableRow">, rowId) => ({ id: rowId, entries: texts(row.entries) })),
  ),
  truncationCount: number(f.truncationCount),
}));

const parseChildren = withId("topologyId", (f: Fields<"ChildTable">, topologyId): ChildGroup => ({
  topologyId,
  label: shownText(f.label) || topologyId,
  columns: list(f.columns, parseColumn),
  nodes: list(f.nodes, parseNode),
}));

/** The peer sends the values of a connection as a list of `{id, value}`. The result is an object with the ids as keys. */
const parseConnection = withId("id", (f: Fields<"ConnectionRow">, id): Connection => ({
  id,
  nodeId: text(f.nodeId),
  label: shownText(f.label),
  labelMinor: shownText(f.labelMinor),
  requests: parseRequests(f.requests),
  values: Object.fromEntries(
    list(
      f.metadata,
      withId("id", (m: Fields<"TableCell">, key): [string, string] => [key, shownText(m.value)]),
    ),
  ),
}));

const parseConnections = withId("id", (f: Fields<"ConnectionTable">, id): ConnectionGroup => ({
  id,
  topologyId: text(f.topologyId),
  label: shownText(f.label) || id,
  columns: list(f.columns, parseColumn),
  connections: list(f.connections, parseConnection),
  more: wholeNumber(f.more),
}));

/** Parses `GET api/topology/{t}/{id}`. Returns `null` if the response has no node. */
export function parseDetail(raw: unknown): NodeDetail | null {
  const f = fields<"Detail">(fields<"NodeDetails">(raw)?.node);
  const node = parseNode(f);
  if (!f || !node) return null;
  return {
    ...node,
    tables: list(f.tables, parseTable),
    children: list(f.children, parseChildren),
    connections: list(f.connections, parseConnections),
    ports: list(f.ports, parsePort),
  };
}
