/** Everything that the page computes from all nodes of a topology. Each part is computed again only if its input has changed. */
import { overlayOf, withOverlay, type ProblemOverlay } from "./problem-overlay";
import { commonEdges, NO_COMMON_EDGES, type CommonEdges } from "./common-edges";
import { NO_EDGE_STATS, type StatsByEdge } from "../protocol/edges";
import { fold, foldStats, MapNodes, NOTHING_SHOWN } from "./folding";
import { Graph } from "../model/graph";
import { groupingChoices, type Grouping } from "../model/grouping";
import { metricChoices, type MetricChoice } from "../model/metrics";
import { cardsOf, planOf, select, UNFOLDED, type Plan } from "./overview";
import { NO_PROBLEMS, type Problem } from "../protocol/problems";
import type { NodeSummary } from "../protocol/protocol";
import { withSeries, type Series } from "./series";
import { filterOf, INITIAL, type State } from "../model/state";
import type { Steps } from "../steps";
import { layoutOf } from "../model/url";
import { IN_TROUBLE, type SearchResult } from "../protocol/search";
import { alertOf } from "../model/status";

type Nodes = ReadonlyMap<string, NodeSummary>;

export interface MapInput {
  state: State;
  series: readonly Series[];
  /** Stacks whose nodes are shown one by one. */
  opened: readonly string[];
  /** The number of nodes that fit on the screen. A change has no effect before the next plan. */
  room: number;
  /** Increases when the user asks for a new layout, and so for a new plan. */
  round: number;
}

/** A plan, and the situation in which it was made. */
interface Overview {
  plan: Plan;
  /** The choices of the user. */
  key: string;
  /** Number of nodes on the map. */
  size: number;
  /** Ids of the nodes with a problem. */
  urgent: ReadonlySet<string>;
}

/** A new plan is suggested if the map has this many times more nodes than fit, and than it had at first. */
const CROWDED = 1.3;

export interface MapModel extends MapInput {
  overlay: ProblemOverlay | null;
  /** The nodes that the search does not hide, with the overlay. */
  nodes: Nodes;
  /** Number of nodes of the topology that are no pseudo nodes. */
  ownCount: number;
  graph: Graph;
  groupings: Grouping[];
  metrics: MetricChoice[];
  /** `nodes`, and one node for each series. */
  unfolded: Nodes;
  overview: Overview;
  /** Whether a new plan would fold a map that has grown, or open the group of a new problem. */
  isPlanOutdated: boolean;
  /** The nodes of the focus, by their ids on the map. */
  centres: ReadonlySet<string>;
  folded: MapNodes;
  /** The nodes on the map. A stack is one node. */
  mapNodes: Nodes;
  mapGraph: Graph;
  mapEdgeStats: StatsByEdge;
  common: CommonEdges;
}

const NO_NODES = INITIAL.nodes;
const NO_GRAPH = new Graph();

export const EMPTY_MODEL: MapModel = {
  state: INITIAL,
  series: [],
  opened: [],
  room: 0,
  round: 0,
  overlay: null,
  nodes: NO_NODES,
  ownCount: 0,
  graph: NO_GRAPH,
  groupings: [],
  metrics: [],
  unfolded: NO_NODES,
  overview: { plan: UNFOLDED, key: "", size: 0, urgent: new Set() },
  isPlanOutdated: false,
  centres: new Set(),
  folded: new MapNodes(NOTHING_SHOWN),
  mapNodes: NO_NODES,
  mapGraph: NO_GRAPH,
  mapEdgeStats: NO_EDGE_STATS,
  common: NO_COMMON_EDGES,
};

/** The model for `input`. Parts that have not changed are the same objects as in `before`. */
export function* nextModel(before: MapModel, input: MapInput): Steps<MapModel> {
  const { state, opened } = input;
  const filter = filterOf(state);
  // A filtered map shows exactly the nodes that the search finds, so it has no series.
  const series = filter ? EMPTY_MODEL.series : input.series;
  const next = { ...before, ...input, series };
  const problems = problemsOnMap(state);
  const hasNewStructure =
    state.structure !== before.state.structure || problems !== problemsOnMap(before.state);
  const hasNewNodes = hasNewStructure || state.nodes !== before.state.nodes;
  const hasNewFolding =
    hasNewStructure ||
    series !== before.series ||
    opened !== before.opened ||
    keyOf(input) !== before.overview.key;
  if (hasNewStructure)
    next.overlay = overlayOf(problems, state.view.topologyId, state.nodes, state.probes ?? []);
  if (hasNewNodes) {
    const nodes = withOverlay(state.nodes, next.overlay);
    next.nodes = filter ? matching(nodes, filter) : nodes;
    next.metrics = metricChoices(next.nodes.values());
    yield;
  }
  if (hasNewStructure) {
    next.ownCount = [...state.nodes.values()].filter(({ pseudo }) => !pseudo).length;
    yield;
    next.graph = yield* Graph.build(next.nodes);
    next.groupings = yield* groupingChoices(state.nodes);
  }
  if (hasNewNodes || hasNewFolding) {
    next.unfolded = withSeries(next.nodes, series);
    if (hasNewFolding) yield* refold(next);
    next.mapNodes = yield* next.folded.of(next.unfolded);
  }
  if (hasNewFolding) next.mapGraph = yield* Graph.build(next.mapNodes);
  if (hasNewFolding || state.edgeStats !== before.state.edgeStats)
    next.mapEdgeStats = yield* foldStats(state.edgeStats, next.folded.folding);
  if (hasNewFolding)
    next.common = yield* commonEdges(
      next.mapNodes,
      next.mapGraph,
      next.folded.folding,
      next.mapEdgeStats,
      next.centres,
    );
  return next;
}

/** The map gets a new plan when this changes. The first nodes and the first problems can arrive in any order. */
function keyOf({ state, round }: MapInput): string {
  const { view, options, loaded, hasProblems } = state;
  return JSON.stringify([layoutOf(view), filterOf(state)?.query, options, loaded, hasProblems, round]);
}

/** Updates `overview`, `isPlanOutdated`, `centres` and `folded`. */
function* refold(model: MapModel): Steps {
  const { state, unfolded, graph, series, opened, room } = model;
  const key = keyOf(model);
  // An empty map has no node that a new plan could move.
  const isNew = key !== model.overview.key || model.folded.folding.shown.size === 0;
  const selection = select(unfolded, graph, state.view, isNew ? NOTHING_SHOWN : model.folded.folding);
  const byId = (list: readonly NodeSummary[]): Nodes => new Map(list.map((node) => [node.id, node]));
  const urgent = [...(model.overlay?.additions ?? [])].flatMap(([id, { troubles }]) =>
    troubles.length > 0 ? (unfolded.get(id) ?? []) : [],
  );
  // A focus shows the order of the dependencies, which boxes would break.
  const boxes = state.view.focus === "" ? state.view.grouping : "none";
  yield;

  const plain = isNew ? yield* fold(byId(selection.core), graph, boxes, { series }) : null;
  const plan = plain ? planOf(selection, plain, urgent, state.view, room) : model.overview.plan;
  yield;
  const near = byId(selection.near);
  const options = { opened, series, cards: cardsOf(selection, plan), near: new Set(near.keys()) };
  const folding = yield* fold(new Map([...byId(selection.core), ...near]), graph, boxes, options);
  model.folded = new MapNodes(folding);

  const { shown, standIns } = folding;
  model.centres = new Set(selection.centres.flatMap(({ id }) => standIns.get(id) ?? []));
  if (isNew) model.overview = { plan, key, size: shown.size, urgent: new Set(byId(urgent).keys()) };
  const isHidden = ({ id }: NodeSummary): boolean =>
    !model.overview.urgent.has(id) && !near.has(id) && !!shown.get(standIns.get(id) ?? "")?.part;
  model.isPlanOutdated = shown.size > CROWDED * Math.max(room, model.overview.size) || urgent.some(isHidden);
}

/** A comparison already shows what is gone. */
function problemsOnMap({ problems, loaded, view }: State): readonly Problem[] {
  return loaded && view.compare === "" ? problems : NO_PROBLEMS;
}

/** The nodes that match. The page marks the subjects of problems itself, so the peer does not know that these are in trouble. */
export function matching(
  nodes: ReadonlyMap<string, NodeSummary>,
  { query, matches }: SearchResult,
): ReadonlyMap<string, NodeSummary> {
  return new Map(
    [...nodes].filter(([id, node]) => matches.has(id) || (query === IN_TROUBLE && alertOf(node))),
  );
}
