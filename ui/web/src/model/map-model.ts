/** Everything that the page computes from all nodes of a topology. Each part is computed again only if its input has changed. */
import { overlayOf, withOverlay, type ProblemOverlay } from "../problems/on-map";
import { NO_EDGE_STATS, type StatsByEdge } from "./edges";
import { fold, foldStats, MapNodes, NOTHING_SHOWN } from "./folding";
import { Graph } from "./graph";
import { groupingChoices, type Grouping } from "./grouping";
import { metricChoices, type MetricChoice } from "./metrics";
import { NO_PROBLEMS, type Problem } from "./problems";
import type { NodeSummary } from "./protocol";
import { matching } from "./search";
import { withSeries, type Series } from "./series";
import { filterOf, INITIAL, type State } from "./state";
import type { Steps } from "./steps";

type Nodes = ReadonlyMap<string, NodeSummary>;

export interface MapInput {
  state: State;
  series: readonly Series[];
  /** Stacks whose nodes are shown one by one. */
  opened: readonly string[];
}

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
  folded: MapNodes;
  /** The nodes on the map. A stack is one node. */
  mapNodes: Nodes;
  mapGraph: Graph;
  mapEdgeStats: StatsByEdge;
}

const NO_NODES = INITIAL.nodes;
const NO_GRAPH = new Graph();

export const EMPTY_MODEL: MapModel = {
  state: INITIAL,
  series: [],
  opened: [],
  overlay: null,
  nodes: NO_NODES,
  ownCount: 0,
  graph: NO_GRAPH,
  groupings: [],
  metrics: [],
  unfolded: NO_NODES,
  folded: new MapNodes(NOTHING_SHOWN),
  mapNodes: NO_NODES,
  mapGraph: NO_GRAPH,
  mapEdgeStats: NO_EDGE_STATS,
};

/** The model for `input`. Parts that have not changed are the same objects as in `before`. */
export function* nextModel(before: MapModel, input: MapInput): Steps<MapModel> {
  const { state, opened } = input;
  const filter = filterOf(state);
  // A filtered map shows exactly the nodes that the search finds, so it has no series.
  const series = filter ? EMPTY_MODEL.series : input.series;
  const next = { ...before, state, series, opened };
  const problems = problemsOnMap(state);
  const hasNewStructure =
    state.structure !== before.state.structure || problems !== problemsOnMap(before.state);
  const hasNewNodes = hasNewStructure || state.nodes !== before.state.nodes;
  const hasNewFolding =
    hasNewStructure ||
    series !== before.series ||
    opened !== before.opened ||
    state.view.grouping !== before.state.view.grouping;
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
    if (hasNewFolding)
      next.folded = new MapNodes(yield* fold(next.unfolded, next.graph, state.view.grouping, opened, series));
    next.mapNodes = yield* next.folded.of(next.unfolded);
  }
  if (hasNewFolding) next.mapGraph = yield* Graph.build(next.mapNodes);
  if (hasNewFolding || state.edgeStats !== before.state.edgeStats)
    next.mapEdgeStats = yield* foldStats(state.edgeStats, next.folded.folding);
  return next;
}

/** A comparison already shows what is gone. */
function problemsOnMap({ problems, loaded, view }: State): readonly Problem[] {
  return loaded && view.compare === "" ? problems : NO_PROBLEMS;
}
