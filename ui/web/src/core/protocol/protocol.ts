/**
 * Types and parsers for what the peer sends. Those for edges, details and the mesh have their own files.
 *
 * Parsers never throw, because the peer may be older or newer than the page. Unknown fields are ignored, missing lists are
 * empty, and entries without an id are dropped.
 */
import { parsePeerCounts, type PeerCounts } from "./peer-counts";
import {
  fields,
  list,
  nonEmptyText,
  number,
  shownText,
  text,
  timestamp,
  wholeNumber,
  withId,
  type Fields,
} from "./parse";

export interface MetadataRow {
  id: string;
  label: string;
  value: string;
  /** Rows are sorted by this number, the lowest first. Rows with {@link MORE_PRIORITY} or more are hidden at first. */
  priority: number;
  dataType: string;
  /** Maximum number of characters to show. 0 means that the peer sets no limit. */
  truncate: number;
}

export interface Parent {
  id: string;
  label: string;
  topologyId: string;
}

export interface Label {
  name: string;
  value: string;
}

export interface Sample {
  /** Milliseconds since the Unix epoch. */
  atMs: number;
  value: number;
}

export interface Metric {
  id: string;
  label: string;
  format: string;
  group: string;
  value: number;
  valueEmpty: boolean;
  priority: number;
  min: number;
  /** Maximum possible value, such as 100 for percentages or the host's memory. 0 if unknown. */
  max: number;
  /** Whether `max` is only the memory of the host. Only the details know this. */
  unlimited?: boolean;
  samples: Sample[];
}

/** State of a node or an edge if all hosts that report it are silent. */
export interface Stale {
  /** `unknown` occurs only in the past: the history has no data of the host at this moment. */
  state: "suspect" | "gone" | "unknown";
  /** Time of the last contact with one of these hosts, by the peer's clock. */
  sinceMs: number;
}

export interface NodeSummary {
  id: string;
  label: string;
  labelMinor: string;
  /** Key of a group of similar nodes, for example of all containers of one image. These nodes are placed together. */
  rank: string;
  shape: string;
  /** Icon of a node outside the cluster, for example `database` for a known service. Empty if the node has none. */
  icon: string;
  stack: boolean;
  /**
   * Whether the node represents something that is not part of the topology. Examples are the Internet and, on the map of
   * containers, the processes that run in no container.
   */
  pseudo: boolean;
  stale: Stale | null;
  /** Why the node needs attention, for example `unhealthy`. Only the live stream has this. */
  troubles: string[];
  /** The kinds of its problems that are not critical, for example `slow`. The page adds them: see `core/overview/problem-overlay.ts`. */
  warnings: string[];
  /** When the node was created, by the peer's clock. Only the live stream has this. */
  createdMs: number | null;
  metadata: MetadataRow[];
  parents: Parent[];
  metrics: Metric[];
  /** The labels of a container. The map can be grouped by them. Only the live stream has this. */
  labels: Label[];
  /** Ids of the nodes that this node connects to. */
  adjacency: string[];
  /**
   * Durations in `metadata`, such as the uptime, are those at this time. It is when the page received the node, by the browser's
   * clock. For a node of the past, it is the moment for which the peer sent it, by the peer's clock.
   */
  receivedMs: number;
}

export interface OptionGroup {
  id: string;
  defaultValue: string;
  choices: { value: string; label: string }[];
}

export interface Topology {
  id: string;
  name: string;
  rank: number;
  hideIfEmpty: boolean;
  options: OptionGroup[];
  subTopologies: Topology[];
  nodeCount: number;
  filteredCount: number;
}

/** The peer that serves the page. */
export interface Peer {
  id: string;
  version: string;
  hostname: string;
  /** Time of the response by the peer's clock. `NaN` if unknown. */
  timeMs: number;
  peerCounts: PeerCounts;
  /** Whether peers need no secret to join the mesh. */
  openMesh: boolean;
  meshProblems: number;
  /** Whether the peer can show past moments. */
  hasHistory: boolean;
  /** Whether the peer responds to queries about the history, such as `api/changes`. */
  hasChanges: boolean;
  /** The sites that may show the page in a frame. */
  embedOrigins: string[];
}

export type SourceState = "ok" | "degraded" | "off";

export interface Source {
  name: string;
  state: SourceState;
  mode: string;
  reason: string;
  /** CPU usage as a percentage of one core. */
  cpuPercent: number;
  /** Number of events that the source has missed since its start. */
  lost: number;
}

export interface Probe {
  id: string;
  hostname: string;
  version: string;
  /** `null` if the host is live. */
  stale: Stale | null;
  sources: Source[];
}

/** Metadata rows with this priority or a higher number are hidden until the user asks for more. */
export const MORE_PRIORITY = 10;

export const metadataRow = (f: Fields<"MetadataRow">, id: string): MetadataRow => ({
  id,
  label: shownText(f.label) || id,
  value: shownText(f.value),
  priority: number(f.priority),
  dataType: text(f.dataType),
  truncate: number(f.truncate),
});

const parseMetadata = withId("id", metadataRow);

const parseParent = withId("id", (f: Fields<"ParentNode">, id): Parent => ({
  id,
  label: shownText(f.label) || id,
  topologyId: text(f.topologyId),
}));

export function parseSample(raw: unknown): Sample | null {
  const f = fields<"MetricSample">(raw);
  const atMs = Date.parse(text(f?.date));
  return f && Number.isFinite(atMs) ? { atMs, value: number(f.value) } : null;
}

export const parseMetric = withId("id", (f: Fields<"MetricRow">, id): Metric => ({
  id,
  label: shownText(f.label) || id,
  format: text(f.format),
  group: text(f.group),
  value: number(f.value),
  valueEmpty: f.valueEmpty === true,
  priority: number(f.priority),
  min: number(f.min),
  max: number(f.max),
  ...(f.unlimited === true && { unlimited: true }),
  samples: list(f.samples, parseSample),
}));

export function parseStale(raw: unknown): Stale | null {
  const f = fields<"StaleSince">(raw);
  if (!f) return null;
  const state = f.state === "gone" || f.state === "unknown" ? f.state : "suspect";
  return { state, sinceMs: Date.parse(text(f.since)) || 0 };
}

/** Parses one node of a topology. Returns `null` if the node has no id. */
export const parseNode = withId("id", (f: Fields<"KeyedSummary">, id): NodeSummary => ({
  id,
  label: shownText(f.label) || id,
  labelMinor: shownText(f.labelMinor),
  rank: text(f.rank),
  shape: text(f.shape),
  icon: text(f.icon),
  stack: f.stack === true,
  pseudo: f.pseudo === true,
  stale: parseStale(f.stale),
  troubles: list(f.troubles, shownText),
  warnings: [],
  createdMs: timestamp(f.created),
  metadata: list(f.metadata, parseMetadata),
  parents: list(f.parents, parseParent),
  metrics: list(f.metrics, parseMetric),
  labels: [],
  adjacency: list(f.adjacency, nonEmptyText),
  receivedMs: Date.now(),
}));

const parseOption = withId("id", (f: Fields<"OptionGroup">, id): OptionGroup => ({
  id,
  defaultValue: text(f.defaultValue),
  choices: list(
    f.options,
    withId("value", (c: Fields<"Choice">, value) => ({ value, label: shownText(c.label) || value })),
  ),
}));

function parseTopology(raw: unknown): Topology | null {
  const f = fields<"TopologyEntry">(raw);
  const id = text(f?.url).split("/").pop() ?? "";
  if (!f || id === "") return null;
  const stats = fields<"TopologyStats">(f.stats) ?? {};
  return {
    id,
    name: text(f.name) || id,
    rank: number(f.rank),
    hideIfEmpty: f.hide_if_empty === true,
    options: list(f.options, parseOption),
    // Sub-topologies of a sub-topology are ignored, because the page shows only one level.
    subTopologies: list(f.sub_topologies, (sub) =>
      parseTopology({ ...fields<"TopologyEntry">(sub), sub_topologies: [] }),
    ),
    nodeCount: number(stats.nonpseudo_node_count ?? stats.node_count),
    filteredCount: number(stats.filtered_nodes),
  };
}

/** The views of collections, in the order of their tabs. */
export const COLLECTION_VIEWS = ["pods", "workloads", "services"];

/** Parses `GET api/topology`. The result is in the order of the navigation bar. */
export function parseTopologies(raw: unknown): Topology[] {
  // The API has the order of Weave Scope, which begins with the view that people need least.
  const rankOf = ({ id, rank }: Topology): number => (id === "processes" ? Infinity : rank);
  const place = ({ id }: Topology): number => COLLECTION_VIEWS.indexOf(id);
  return list(raw, parseTopology).sort(
    (a, b) => rankOf(a) - rankOf(b) || place(a) - place(b) || a.name.localeCompare(b.name),
  );
}

/** Parses `GET api`. Returns `null` if the response is not an object. */
export function parsePeer(raw: unknown): Peer | null {
  const f = fields<"About">(raw);
  return (
    f && {
      id: text(f.id),
      version: text(f.version),
      hostname: shownText(f.hostname),
      timeMs: Date.parse(text(f.time)),
      peerCounts: parsePeerCounts(f.peers),
      openMesh: f.openMesh === true,
      meshProblems: number(f.meshProblems),
      hasHistory: f.capabilities?.historic_reports === true,
      embedOrigins: list(f.embedOrigins, nonEmptyText),
      hasChanges: f.capabilities?.changes === true,
    }
  );
}

const parseSource = withId("name", (f: Fields<"ProbeSource">, name): Source => ({
  name,
  state: f.state === "degraded" || f.state === "off" ? f.state : "ok",
  mode: shownText(f.mode),
  reason: shownText(f.reason),
  cpuPercent: number(f.cpuPercent),
  lost: wholeNumber(f.lost),
}));

/** Parses `GET api/probes`. */
export function parseProbes(raw: unknown): Probe[] {
  return list(
    raw,
    withId("id", (f: Fields<"Probe">, id): Probe => ({
      id,
      hostname: shownText(f.hostname) || id,
      version: shownText(f.version),
      stale: parseStale(f.stale),
      sources: list(f.sources, parseSource),
    })),
  );
}
