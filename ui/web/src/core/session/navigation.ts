/** Navigation: changes the view, such as the topology, the search or the open details. The URL contains the whole view, so each change goes through the URL. */
import type { Options } from "../net/api";
import { isFramed, screenToken } from "../net/token";
import type { Grouping } from "../model/grouping";
import { withToken } from "../net/login";
import { entered, focusOf } from "../overview/overview";
import { defaultTopology } from "../model/state";
import { DEFAULT_TABLE, type TableView } from "../model/table-view";
import {
  formatHash,
  layoutOf,
  LINE_MODES,
  openCard,
  parseHash,
  sameCard,
  topCard,
  UNFOLDED_MAX,
  formatCharts,
  type Card,
  type LineMode,
  type Mode,
  type NodeCard,
  type Panel,
  type Setting,
  type View,
} from "../model/url";
import type { Store } from "./store.svelte";

/** Another topology or a filter ends the focus, and leaves the open group. */
const WHOLE_MAP = { inside: [], focus: "" };

/** Neither a problem nor charts cover the map. */
const UNCOVERED = { problem: "", charts: "" };

const HOSTS = "hosts";

export class Navigation {
  /** Last options of each visited topology, by topology id. */
  private remembered: Readonly<Record<string, Options>> = {};
  /** The mode that returns when the user leaves the hosts. */
  private modeBeforeHosts: Mode | undefined;
  private readonly store: Store;

  constructor(store: Store) {
    this.store = store;
  }

  /** The tab of the hosts opens their table, because people compare their figures. */
  openTab(topologyId: string): void {
    const { view } = this.store.state;
    if (topologyId !== HOSTS) return this.openTopology(topologyId);
    if (view.topologyId === HOSTS)
      return this.navigate({ ...view, mode: "table", settings: { ...view.settings, ...UNCOVERED } });
    this.openTopology(HOSTS, "table");
    this.modeBeforeHosts = view.mode;
  }

  openTopology(topologyId: string, mode?: Mode): void {
    const { view } = this.store.state;
    if (topologyId === view.topologyId) return this.openProblem("");
    this.remembered = { ...this.remembered, [view.topologyId]: view.options };
    const related =
      this.store.family?.id === topologyId ||
      this.store.family?.subTopologies.some((sub) => sub.id === topologyId);
    const options = related ? view.options : (this.remembered[topologyId] ?? {});
    // Other nodes have other columns.
    this.navigate({
      ...view,
      topologyId,
      mode: mode ?? (view.topologyId === HOSTS ? (this.modeBeforeHosts ?? view.mode) : view.mode),
      options,
      cards: [],
      unfolded: [],
      ...WHOLE_MAP,
      table: DEFAULT_TABLE,
    });
  }

  setOption(groupId: string, value: string): void {
    const { view } = this.store.state;
    this.navigate({ ...view, options: { ...view.options, [groupId]: value } });
  }

  /** Opens the details of a node of the current topology, or shows the path to it. Opens a folded group. */
  choose(id: string): void {
    const { store } = this;
    const [card, part] = [store.cardOf(id), store.partOfCard(id)];
    if (card && store.isChoosingPath) this.highlight({ hops: 1, pathTo: store.nodes.has(id) ? id : card.id });
    else if (part !== "") this.enter(part);
    else if (card) this.open(card, true);
    store.isChoosingPath = false;
  }

  /** Shows only a part of the map, and its neighbours: see `core/overview/overview.ts`. */
  enter(part: string): void {
    const { view } = this.store.state;
    this.navigate({ ...view, inside: entered(view.inside, part), cards: [] });
  }

  /** Returns to an outer part of the map. */
  leaveTo(part: Pick<View, "focus" | "inside">): void {
    this.navigate({ ...this.store.state.view, ...part, cards: [] });
  }

  /** Shows only the clients and the dependencies of a node, on the map of its topology. */
  focusOn({ topologyId, id }: NodeCard): void {
    const isOther = topologyId !== this.store.state.view.topologyId;
    const node = isOther ? undefined : this.store.nodes.get(id);
    this.openTopology(topologyId);
    const whole = { inside: [], cards: [], query: "", onlyFound: false };
    this.navigate(
      { ...this.store.state.view, ...whole, mode: "map", focus: node ? focusOf(node) : id },
      isOther ? "replace" : "push",
    );
  }

  /** Opens a card on top of the others. With `alone`, the card replaces the others, and the map shows its node. */
  open(card: Card, alone = false): void {
    const { view } = this.store.state;
    const shown = "id" in card && card.topologyId === view.topologyId ? this.store.revealing(card.id) : {};
    this.navigate(openCard(alone ? { ...view, ...shown, cards: [] } : view, card));
  }

  /** Switches to the topology of `card`. Keeps this card open and closes the others. */
  showInTopology(card: Card): void {
    this.openTopology(card.topologyId);
    this.navigate(openCard({ ...this.store.state.view, cards: [] }, card), "replace");
  }

  closeTop(): void {
    const { view } = this.store.state;
    this.navigate({ ...view, cards: view.cards.slice(0, -1) });
  }

  closeAll(): void {
    if (this.store.state.view.cards.length > 0) this.navigate({ ...this.store.state.view, cards: [] });
  }

  /** Opens a panel below the map instead of the open one. `tab` is a tab of the panel "Changes". */
  setPanel(panel: Panel, tab = ""): void {
    this.navigate({ ...this.store.state.view, panel, tab, period: "" });
  }

  setPeriod(period: string): void {
    this.navigate({ ...this.store.state.view, period }, "replace");
  }

  /** Shows the view in the URL, after the user has changed it. */
  followUrl(): void {
    this.store.dispatch({ type: "view", view: this.withTopology(parseHash(location.hash)) });
  }

  /** Replaces an unknown topology in the URL by the default one. */
  correctUrl(): void {
    const view = parseHash(location.hash);
    const settled = this.withTopology(view);
    if (settled !== view) this.navigate(settled, "correct");
  }

  /** Replaces the whole view. */
  restore(view: View): void {
    this.navigate(this.withTopology(view), "replace");
  }

  setMode(mode: Mode): void {
    this.navigate({ ...this.store.state.view, mode });
  }

  setSetting(name: Setting, value: string, how: "push" | "replace" = "replace"): void {
    const { view } = this.store.state;
    this.navigate({ ...view, settings: { ...view.settings, [name]: value } }, how);
  }

  /** Covers the map with a problem. An empty reference shows the map again. */
  openProblem(reference: string): void {
    const { view } = this.store.state;
    if (reference === this.store.openProblem && !this.store.charts) return;
    this.navigate({ ...view, cards: [], settings: { ...view.settings, ...UNCOVERED, problem: reference } });
  }

  /** Covers the map or the problem with the charts of a node or a site. */
  openCharts(card: NodeCard): void {
    const { view } = this.store.state;
    this.navigate({
      ...view,
      cards: [],
      panel: "",
      settings: { ...view.settings, charts: formatCharts(card) },
    });
  }

  /** Changes the order or the columns of the table. */
  changeTable(change: Partial<TableView>): void {
    this.navigate(
      { ...this.store.state.view, table: { ...this.store.state.view.table, ...change } },
      "replace",
    );
  }

  setQuery(query: string): void {
    const { view } = this.store.state;
    this.navigate({ ...view, query, onlyFound: view.onlyFound && query !== "" }, "replace");
  }

  /** Shows only the nodes that a search finds. If it is the current search, shows all nodes again. */
  toggleFilter(search: string): void {
    const query = search === this.store.filterQuery ? "" : search;
    this.navigate({ ...this.store.state.view, ...WHOLE_MAP, query, onlyFound: query !== "", cards: [] });
  }

  /** Chooses what is highlighted around the selected node. */
  highlight(around: Pick<View, "hops" | "pathTo">): void {
    this.navigate({ ...this.store.state.view, ...around });
  }

  setOnlyFound(onlyFound: boolean): void {
    this.navigate({ ...this.store.state.view, ...WHOLE_MAP, onlyFound }, "replace");
  }

  setLineMode(lines: LineMode): void {
    this.navigate({ ...this.store.state.view, lines }, "replace");
  }

  /** Switches to the next line mode. */
  nextLineMode(): void {
    this.setLineMode(LINE_MODES[(LINE_MODES.indexOf(this.store.lines) + 1) % LINE_MODES.length] ?? "plain");
  }

  setGrouping(grouping: Grouping): void {
    this.navigate({ ...this.store.state.view, grouping, unfolded: [], inside: [] }, "replace");
  }

  setSpot(spot: string): void {
    this.navigate({ ...this.store.state.view, spot }, "replace");
  }

  /** Shows the nodes of a stack one by one. */
  openStack(id: string): void {
    const { view } = this.store.state;
    this.navigate({ ...view, unfolded: [...view.unfolded, id].slice(-UNFOLDED_MAX) });
  }

  closeStacks(): void {
    this.navigate({ ...this.store.state.view, unfolded: [] }, "replace");
  }

  setMetric(metricId: string): void {
    this.navigate({ ...this.store.state.view, metricId }, "replace");
  }

  /** Goes to a past moment, compares two, or returns to the present. */
  setMoments(moments: Pick<View, "at" | "compare">, how: "push" | "replace"): void {
    this.navigate({ ...this.store.state.view, ...moments }, how);
  }

  private navigate(wanted: View, how: "push" | "replace" | "correct" = "push"): void {
    // A path belongs to the node at which it begins.
    const pathTo = sameCard(topCard(wanted), this.store.card) ? wanted.pathTo : "";
    // A problem would cover the result of each of these choices.
    const leavesProblem = (["topologyId", "mode", "query", "at", "focus"] as const).some(
      (key) => wanted[key] !== this.store.state.view[key],
    );
    const view = {
      ...wanted,
      settings: leavesProblem && how !== "correct" ? { ...wanted.settings, ...UNCOVERED } : wanted.settings,
      pathTo,
      spot: layoutOf(wanted) === layoutOf(this.store.state.view) ? wanted.spot : "",
    };
    const hash = withToken(formatHash(view), screenToken);
    if (hash === location.hash) return;
    // A frame shares the history of the page around it.
    if (how === "push" && !isFramed) history.pushState(null, "", hash);
    else history.replaceState(null, "", hash);
    this.store.dispatch({ type: "view", view });
  }

  /** Chooses a topology if the view has none or an unknown one. */
  private withTopology(view: View): View {
    const known = this.store.find(view.topologyId) !== undefined;
    return known || this.store.topologies.length === 0
      ? view
      : { ...view, topologyId: defaultTopology(this.store.topologies) };
  }
}
