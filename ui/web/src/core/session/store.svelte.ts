/** The reactive store: the state of the page, and the values that are derived from it. It sends no requests and does not change the URL. */
import { isFramed } from "../net/token";
import { isOfDemo } from "../protocol/sources";
import type { ChangeMarks } from "../model/change-marks";
import { EMPTY_MODEL, nextModel } from "../overview/map-model";
import { entered, parse, partOf, roomOf, titleIn } from "../overview/overview";
import type { Topology } from "../protocol/protocol";
import type { Diff } from "../protocol/live";
import { idsOf } from "../protocol/search";
import { filterOf, flatten, INITIAL, reduce, type Action, type State } from "../model/state";
import { JobQueue, NEW_SLICE, type Steps } from "../steps";
import {
  momentOf,
  parseHash,
  screenOf,
  topCard,
  parseCharts,
  type NodeCard,
  type Setting,
  type View,
} from "../model/url";
import { healthOf } from "../model/health";
import { withFailures } from "../overview/problem-overlay";
import type { PastState } from "../model/past";

export class Store {
  state = $state.raw<State>(INITIAL);
  readonly topologies = $derived(this.state.topologies);
  readonly topology = $derived(this.find(this.state.view.topologyId));
  /** The main topology of the current topology: the current one itself, or the one that lists it as a sub-topology. */
  readonly family = $derived(
    this.topologies.find(
      (main) =>
        main.id === this.topology?.id || main.subTopologies.some((sub) => sub.id === this.topology?.id),
    ),
  );
  /** Title of the current topology. For a sub-topology it has both names, for example "Containers by image". */
  readonly title = $derived(
    [this.family?.name, this.topology === this.family ? "" : this.topology?.name].filter(Boolean).join(" "),
  );
  /** The jobs that compute the map. The scene uses this queue too, so `model` never changes while the scene runs a job. */
  readonly jobs = new JobQueue();
  /** Follows `state`. For a large map this takes several frames. */
  private model = $state.raw(EMPTY_MODEL);
  private isModelRequested = false;
  /** The state that the map shows now. */
  readonly shown = $derived(this.model.state);
  readonly allNodes = $derived(this.shown.nodes);
  /** The nodes on the map. */
  readonly nodes = $derived(this.model.nodes);
  /** Number of nodes that the search hides. */
  readonly hiddenCount = $derived(Math.max(0, this.allNodes.size - this.nodes.size));
  /** The search that hides all other nodes. Empty if there is none. */
  readonly filterQuery = $derived(filterOf(this.shown)?.query ?? "");
  readonly graph = $derived(this.model.graph);
  private readonly result = $derived(this.state.search.result);
  /** Ids of the nodes that the search finds. `null` without a search. */
  readonly found = $derived(this.result && idsOf(this.result));
  /** Ids of the found nodes, if the map also shows others. */
  readonly marked = $derived(this.state.view.onlyFound ? null : this.found);
  /** Why the search finds each node. */
  readonly reasons = $derived(this.result?.matches);
  /** The series of the stream of nodes. The next model uses them. */
  series = EMPTY_MODEL.series;
  readonly grouping = $derived(this.state.view.grouping);
  readonly groupings = $derived(this.model.groupings);
  /** Which nodes the map shows, and in which boxes. */
  readonly folding = $derived(this.model.folded.folding);
  /** The number of nodes that fit on the screen. The map sets it. */
  room = roomOf(innerWidth, innerHeight);
  private round = 0;
  /** Which groups are folded. */
  readonly plan = $derived(this.model.overview.plan);
  readonly isPlanOutdated = $derived(this.model.isPlanOutdated);
  readonly centres = $derived(this.model.centres);
  readonly commonEdges = $derived(this.model.common);
  readonly mapNodes = $derived(this.model.mapNodes);
  readonly mapGraph = $derived(this.model.mapGraph);
  readonly metrics = $derived(this.model.metrics);
  /** The metric that fills the nodes. Empty for none. */
  readonly shownMetricId = $derived(this.state.view.metricId);
  readonly card = $derived(topCard(this.state.view));
  /** The visible card, if it belongs to the current topology. A card is a node or an edge whose details are open. */
  private readonly ownCard = $derived(
    this.card?.topologyId === this.state.view.topologyId ? this.card : undefined,
  );
  /** Id of the selected node on this map. */
  readonly selected = $derived(this.ownCard && "id" in this.ownCard ? this.ownCard.id : null);
  /** Whether the next chosen node becomes the end of a path. */
  isChoosingPath = $state(false);
  readonly mode = $derived(this.state.view.mode);
  /** The kind of screen. Empty for the full page. Before the session starts, only the address has the view. */
  readonly screen = $derived(
    isFramed ? "embed" : screenOf(this.state === INITIAL ? parseHash(location.hash) : this.state.view),
  );
  readonly hops = $derived(this.state.view.hops);
  readonly pathTo = $derived(this.state.view.pathTo);
  /** The nodes on the map between the selected node and `pathTo`. Empty if there is no such path. */
  readonly path = $derived(
    this.selected && this.pathTo
      ? this.mapGraph.path(this.standInOf(this.selected), this.standInOf(this.pathTo))
      : [],
  );
  /** The selected edge on this map. */
  readonly selectedEdge = $derived(this.ownCard && "source" in this.ownCard ? this.ownCard : null);
  readonly lines = $derived(this.state.view.lines);
  readonly edgeStats = $derived(this.shown.edgeStats);
  /** The statistics of the edges on the map. */
  readonly mapEdgeStats = $derived(this.model.mapEdgeStats);
  /** The differences between two compared moments, by the ids of `allNodes`. */
  changeMarks = $state.raw<ChangeMarks | null>(null);
  /** The recent changes of the live map. */
  liveMarks = $state.raw<ChangeMarks | null>(null);
  /** What the problems add to the map. */
  readonly overlay = $derived(this.model.overlay);
  /** The reference of the problem that covers the map, or the name of a list, such as `ALL_PROBLEMS`. Empty if there is none. */
  readonly openProblem = $derived(this.setting("problem"));
  /** The node or site whose charts cover the map. */
  readonly charts = $derived(parseCharts(this.setting("charts")));
  readonly health = $derived.by(() => healthOf(this.state, this.isPast));
  readonly isDemo = $derived(Boolean(this.state.probes?.length && this.state.probes.every(isOfDemo)));
  /** The marks that the map shows. */
  readonly marks = $derived(this.changeMarks ?? withFailures(this.liveMarks, this.overlay));
  readonly hasPast = $derived(this.state.peer?.hasHistory === true);
  readonly hasChanges = $derived(this.state.peer?.hasChanges === true);
  readonly changesOpen = $derived(this.hasChanges && this.state.view.panel === "changes");
  readonly peersOpen = $derived(this.state.view.panel === "peers");
  /** The past moment for which the page sends its requests. Empty while the page is live. */
  readonly moment = $derived(momentOf(this.state.view));
  readonly isPast = $derived(this.moment !== "");
  /** The maps of the past. The time strip sets it, so it is `null` if the peer has no history. */
  past = $state.raw<PastState | null>(null);
  /** The moment of the open details. Those of something that is gone in a comparison are from the earlier moment. */
  readonly cardMoment = $derived(this.past?.momentOfGoneCard ?? this.moment);
  find(topologyId: string): Topology | undefined {
    return flatten(this.topologies).find((topology) => topology.id === topologyId);
  }

  /**
   * Number of nodes of a topology, without pseudo nodes. For the current topology the nodes on the map are counted. For others the number is from
   * the peer's last response. The same holds in a comparison, whose map also has the nodes that are gone.
   */
  countOf(topology: Topology): number {
    return topology.id === this.shown.view.topologyId && this.shown.loaded && !this.changeMarks
      ? this.model.ownCount
      : topology.nodeCount;
  }

  /** The empty text is the default of each setting. */
  setting(name: Setting): string {
    return this.state.view.settings[name] ?? "";
  }

  /** The node that stands for a node on the map. Usually this is the node itself. */
  standInOf(id: string): string {
    return this.folding.standIns.get(id) ?? id;
  }

  /** Whether `id` is a stack on the map. */
  isStack(id: string): boolean {
    return this.folding.shown.get(id)?.part === "" && !this.model.unfolded.has(id);
  }

  /** The part that a card on the map opens. Empty for other nodes. */
  partOfCard(id: string): string {
    return this.folding.shown.get(id)?.part ?? "";
  }

  /** The changes of the view that bring a node on the map, if it is in a folded group or outside of what the map shows. */
  revealing(id: string): Partial<View> {
    const [node, standIn] = [this.nodes.get(id), this.folding.standIns.get(id)];
    if (!node || this.mode !== "map" || (standIn && !this.partOfCard(standIn))) return {};
    const { inside, grouping } = this.state.view;
    const by = standIn ? parse(this.partOfCard(standIn)).by : grouping;
    const part = partOf(by, titleIn(node, by));
    if (standIn) return { inside: entered(inside, part) };
    return { focus: "", inside: this.nodes.size > this.room ? [part] : [] };
  }

  /** Decides again which groups are folded. */
  replan(): void {
    this.round += 1;
    this.requestModel();
  }

  /**
   * The details for a node on the map. For a stack, they are those of one member, a member in trouble if possible. Between two runs
   * of a series, they are those of its container or image.
   */
  cardOf(id: string): NodeCard | undefined {
    const members = (this.folding.shown.get(id)?.members ?? [id]).flatMap((one) => this.nodes.get(one) ?? []);
    const member = members.find(({ troubles }) => troubles.length > 0) ?? members[0];
    return member
      ? { topologyId: this.shown.view.topologyId, id: member.id }
      : this.model.unfolded.get(id)?.parents[0];
  }

  /** Changes the nodes of the current topology. */
  applyDiff(diff: Diff): void {
    this.dispatch({ type: "diff", topologyId: this.state.view.topologyId, diff });
  }

  dispatch(action: Action): void {
    this.state = reduce(this.state, action);
    this.requestModel();
  }

  /** All changes until the job starts result in one model. So a slow browser skips models. */
  private requestModel(): void {
    if (!this.isModelRequested) this.jobs.add(this.updateModel());
    this.isModelRequested = true;
  }

  private *updateModel(): Steps {
    this.isModelRequested = false;
    const { state, series, room, round } = this;
    const model = yield* nextModel(this.model, { state, series, room, round, opened: state.view.unfolded });
    yield NEW_SLICE; // the page reacts to the model in the same task
    this.model = model;
  }
}
