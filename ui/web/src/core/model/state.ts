/** The state of the page, and how each event changes it. No sockets, clocks or DOM here. */
import { stateOf } from "./collections";
import { clockOffset } from "../protocol/clock";
import type { Mesh } from "../protocol/mesh";
import type { NodeDetail } from "../protocol/node-details";
import { NO_PROBLEMS, type Difference, type Problem, type Silence } from "../protocol/problems";
import type { NodeSummary, Peer, Probe, Topology } from "../protocol/protocol";
import type { Diff } from "../protocol/live";
import type { EdgeDetail } from "../protocol/edge-details";
import { NO_EDGE_STATS, type StatsByEdge } from "../protocol/edges";
import type { SearchResult } from "../protocol/search";
import { EMPTY_VIEW, sameCard, topCard, type Card, type EdgeCard, type NodeCard, type View } from "./url";

export type LinkState =
  | { status: "connecting" }
  | { status: "live" }
  /** The last map stays visible. The next attempt to connect is at `retryAtMs`, by the browser's clock. */
  | { status: "lost"; retryAtMs: number };

export type DetailsState =
  | { status: "none" }
  | { status: "loading"; card: Card }
  | { status: "shown"; card: NodeCard; node: NodeDetail }
  /** The peer no longer has the node. `node` is its last known version, or `null` if there is none. */
  | { status: "gone"; card: NodeCard; node: NodeDetail | null }
  | { status: "shown"; card: EdgeCard; edge: EdgeDetail }
  | { status: "gone"; card: EdgeCard; edge: EdgeDetail | null };

export interface SearchState {
  /** The newest result. While the user changes the search, this is the result of an earlier text. `null` without a search. */
  result: SearchResult | null;
  /** Why the peer refused the search. Empty if it did not. */
  problem: string;
}

export interface State {
  peer: Peer | null;
  /** How far the peer's clock is ahead of the browser's, in milliseconds. */
  clockOffsetMs: number;
  /** The last response of `GET api/peers`. The page requests it only while the peers panel is open. */
  mesh: Mesh | null;
  topologies: readonly Topology[];
  /** `null` until the first response. */
  probes: readonly Probe[] | null;
  /** The problems at the moment that the page shows, the worst first. */
  problems: readonly Problem[];
  /** Whether the first request for the problems has ended. */
  hasProblems: boolean;
  /** Whether the last request for the problems has succeeded. */
  areProblemsCurrent: boolean;
  /** The active and the planned ones. */
  silences: readonly Silence[];
  /** What scope should see but does not, as sentences without a final dot. */
  unknowns: readonly string[];
  /** The new errors that go on in the logs, the newest first. */
  newErrors: readonly Difference[];
  view: View;
  link: LinkState;
  search: SearchState;
  /** The nodes of the topology `view.topologyId`. */
  nodes: ReadonlyMap<string, NodeSummary>;
  /**
   * The options by which the peer selected {@link nodes}. After the user changes `view.options`, these are the previous
   * options until the peer responds.
   */
  options: View["options"];
  /** The past moment to which {@link nodes} belong, by the peer's clock. `null` for live nodes. It follows `view.at` when the peer responds. */
  pastMs: number | null;
  /** Whether the current topology has received its first message. */
  loaded: boolean;
  /** Increases when nodes or edges appear or disappear on the map, and when a node is renamed. Metrics do not change it. */
  structure: number;
  /** Statistics of the edges. A new edge has none for a short time. */
  edgeStats: StatsByEdge;
  /**
   * Ids of nodes that are not on the map, because it already had {@link NODES_MAX} nodes. At most {@link NODES_MAX} ids are
   * stored.
   */
  leftOut: ReadonlySet<string>;
  detail: DetailsState;
}

export type Action =
  /** `atMs` is the time when the response arrived, by the browser's clock. */
  | { type: "peer"; peer: Peer; atMs: number }
  | { type: "mesh"; mesh: Mesh }
  | { type: "topologies"; topologies: Topology[] }
  | { type: "probes"; probes: Probe[] }
  | {
      type: "problems";
      problems: readonly Problem[];
      silences: readonly Silence[];
      unknowns: readonly string[];
      newErrors: readonly Difference[];
      isCurrent: boolean;
    }
  | { type: "view"; view: View }
  | { type: "found"; result: SearchResult }
  | { type: "searchRefused"; problem: string }
  | { type: "linkUp" }
  | { type: "linkLost"; retryAtMs: number }
  | { type: "diff"; topologyId: string; diff: Diff }
  /** The details on the page are those of another moment, and the peer has not sent the right ones. */
  | { type: "detailOutdated"; card: Card }
  | { type: "detail"; card: NodeCard; node: NodeDetail | null }
  | { type: "edge"; card: EdgeCard; edge: EdgeDetail | null };

/** Maximum number of nodes kept. The map is designed for up to 10,000. */
export const NODES_MAX = 50_000;

const NO_SEARCH: SearchState = { result: null, problem: "" };

export const INITIAL: State = {
  peer: null,
  clockOffsetMs: 0,
  mesh: null,
  topologies: [],
  probes: null,
  problems: NO_PROBLEMS,
  hasProblems: false,
  areProblemsCurrent: false,
  silences: [],
  unknowns: [],
  newErrors: [],
  view: EMPTY_VIEW,
  search: NO_SEARCH,
  link: { status: "connecting" },
  nodes: new Map(),
  options: {},
  pastMs: null,
  loaded: false,
  structure: 0,
  edgeStats: NO_EDGE_STATS,
  leftOut: new Set(),
  detail: { status: "none" },
};

/** Returns the next state. This function is pure. */
export function reduce(state: State, action: Action): State {
  switch (action.type) {
    case "peer":
      return {
        ...state,
        peer: action.peer,
        clockOffsetMs: clockOffset(state.clockOffsetMs, action.peer.timeMs, action.atMs),
      };
    case "mesh":
      return { ...state, mesh: action.mesh };
    case "topologies":
      return { ...state, topologies: action.topologies };
    case "probes":
      return { ...state, probes: action.probes };
    case "problems":
      return {
        ...state,
        problems: action.problems,
        hasProblems: true,
        areProblemsCurrent: action.isCurrent,
        silences: action.silences,
        unknowns: action.unknowns,
        newErrors: action.newErrors,
      };
    case "view":
      return withFilter(state, show(state, action.view));
    case "found":
      return withFilter(state, { ...state, search: { result: action.result, problem: "" } });
    case "searchRefused":
      return { ...state, search: { ...state.search, problem: action.problem } };
    case "linkUp":
      return { ...state, link: { status: "live" } };
    case "linkLost":
      return { ...state, link: { status: "lost", retryAtMs: action.retryAtMs } };
    case "diff":
      return action.topologyId === state.view.topologyId ? applyDiff(state, action.diff) : state;
    case "detailOutdated":
      return { ...state, detail: { status: "loading", card: action.card } };
    case "detail":
      return { ...state, detail: nextDetail(state, action.card, action.node) };
    case "edge":
      return { ...state, detail: nextEdge(state, action.card, action.edge) };
    default:
      return action satisfies never;
  }
}

/** All topologies, each followed by its sub-topologies. */
export function flatten(topologies: readonly Topology[]): Topology[] {
  return topologies.flatMap((topology) => [topology, ...topology.subTopologies]);
}

/** Without pods, the page opens the first of these topologies that has nodes. */
const PREFERRED = ["containers", "workloads", "processes", "hosts"];

/** The topology that the page opens if the user has not chosen one. */
export function defaultTopology(topologies: readonly Topology[]): string {
  const byId = new Map(flatten(topologies).map((topology) => [topology.id, topology]));
  const hasNodes = (id: string): boolean => (byId.get(id)?.nodeCount ?? 0) > 0;
  // Compose has workloads too, but its users think in containers.
  const filled = (hasNodes("pods") ? ["workloads", "pods"] : PREFERRED).find(hasNodes);
  return filled ?? (byId.has("containers") ? "containers" : (topologies[0]?.id ?? ""));
}

/** The result that decides which nodes are on the map. `null` if all nodes are. */
export function filterOf(state: State): SearchResult | null {
  return state.view.onlyFound ? state.search.result : null;
}

/** Counts a change of the filter as a change of the map. */
function withFilter(before: State, next: State): State {
  return filterOf(before) === filterOf(next) ? next : { ...next, structure: next.structure + 1 };
}

function show(state: State, view: View): State {
  const card = topCard(view);
  const detail: DetailsState = card ? { status: "loading", card } : { status: "none" };
  const isSearch = view.query.trim() !== "" && view.topologyId === state.view.topologyId;
  const next = {
    ...state,
    view,
    // The live stream is closed while the page shows the past.
    link: view.at === "" ? state.link : INITIAL.link,
    search: isSearch ? state.search : NO_SEARCH,
    detail: sameCard(card, topCard(state.view)) ? state.detail : detail,
  };
  if (view.topologyId === state.view.topologyId) return next;
  return {
    ...next,
    nodes: new Map(),
    loaded: false,
    structure: state.structure + 1,
    edgeStats: NO_EDGE_STATS,
    leftOut: new Set(),
  };
}

function nextDetail(state: State, card: NodeCard, node: NodeDetail | null): DetailsState {
  if (!sameCard(card, topCard(state.view))) return state.detail;
  if (node) return { status: "shown", card, node };
  return { status: "gone", card, node: "node" in state.detail ? state.detail.node : null };
}

function nextEdge(state: State, card: EdgeCard, edge: EdgeDetail | null): DetailsState {
  if (!sameCard(card, topCard(state.view))) return state.detail;
  if (edge) return { status: "shown", card, edge };
  return { status: "gone", card, edge: "edge" in state.detail ? state.detail.edge : null };
}

function applyDiff(state: State, diff: Diff): State {
  const nodes = new Map(diff.reset ? [] : state.nodes);
  let structural = !state.loaded;
  const leftOut = new Set(diff.reset ? [] : state.leftOut);
  for (const id of diff.remove) {
    structural = nodes.delete(id) || structural;
    leftOut.delete(id);
  }
  for (const node of diff.nodes) {
    const before = state.nodes.get(node.id);
    if (nodes.size >= NODES_MAX && !nodes.has(node.id)) {
      if (leftOut.size < NODES_MAX) leftOut.add(node.id);
      continue;
    }
    leftOut.delete(node.id);
    structural ||= before?.label !== node.label || !sameList(before.adjacency, node.adjacency);
    // The state of a pod decides whether a problem marks it.
    structural ||= before !== undefined && stateOf(before) !== stateOf(node);
    nodes.set(node.id, node);
  }
  // A reset also removes the nodes that are not in the message.
  structural ||= diff.reset && nodes.size !== state.nodes.size;
  const options = diff.reset ? state.view.options : state.options;
  const structure = state.structure + (structural ? 1 : 0);
  const { edgeStats, pastMs = null } = diff;
  return { ...state, nodes, options, pastMs, loaded: true, leftOut, structure, edgeStats };
}

function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((entry, i) => entry === b[i]);
}
