/** Keeps the store up to date: follows the stream of nodes, and polls the peer for everything else. */
import { untrack } from "svelte";
import {
  detailUrl,
  edgeUrl,
  liveUrl,
  get,
  optionsAt,
  PAST_INTERVAL_MS,
  pathUrl,
  poll,
  searchFieldsUrl,
  searchUrl,
  topologiesUrl,
} from "../net/api";
import { LiveStream } from "../net/live";
import { parseEdge } from "../protocol/edge-details";
import { parseMesh } from "../protocol/mesh";
import { parseDetail } from "../protocol/node-details";
import { LiveNodes, type Diff } from "../protocol/live";
import { parseNewErrors, parseProblems, parseSilences, parseUnknowns } from "../protocol/problems";
import { parsePeer, parseProbes, parseTopologies } from "../protocol/protocol";
import { parseProblem, parseResult, parseSearchFields, type SearchField } from "../protocol/search";
import { SeriesTracker } from "../overview/series";
import type { Action } from "../model/state";
import type { Steps } from "../steps";
import { parseHash, type Card } from "../model/url";
import type { Navigation } from "./navigation";
import type { Store } from "./store.svelte";

/** These requests are most of the work of an idle page. Nodes and edges have their own stream. */
const TOPOLOGIES_INTERVAL_MS = 10_000;
const DETAILS_INTERVAL_MS = 2000;
/** The map, its metrics and the time change the result of a search. The peer responds briefly if it is the same. */
const SEARCH_INTERVAL_MS = 2000;
/** Decides how soon the footer counts a silent host. The map shows it at once. */
const PEER_INTERVAL_MS = 10_000;
const MESH_INTERVAL_MS = 2000;
/** The peer responds briefly if the problems are the same. */
const PROBLEMS_INTERVAL_MS = 5000;

export class Requests {
  private readonly liveAddress = $derived.by(() =>
    this.store.state.view.topologyId === "" || this.store.isPast
      ? ""
      : liveUrl(document.baseURI, this.store.state.view.topologyId, this.store.state.view.options),
  );
  private readonly searchAddress = $derived.by(() => {
    const { topologyId, options, query } = this.store.state.view;
    const isSearch = topologyId !== "" && query.trim() !== "";
    return isSearch
      ? searchUrl(document.baseURI, topologyId, optionsAt(options, this.store.moment), query)
      : "";
  });
  private stream: LiveStream | null = null;
  private hasOpened = $state(false);
  /** Whether the map is live, but only without a WebSocket. Then a proxy blocks them, and logs and terminals do not work. */
  socketsBlocked = $state(false);
  /** Whether the peer responds, but has never sent the map. */
  readonly isRefused = $derived.by(
    () => !this.hasOpened && this.store.state.link.status === "lost" && this.store.topologies.length > 0,
  );
  private readonly store: Store;
  private readonly go: Navigation;

  constructor(store: Store, go: Navigation) {
    this.store = store;
    this.go = go;
  }

  /**
   * Starts all requests and event listeners, and returns a function that stops them. Calls `ondenied` if the peer no
   * longer accepts the token.
   */
  start(ondenied: () => void): () => void {
    const view = parseHash(location.hash);
    // Most hosts have containers. So their stream opens at once, without waiting for the list of topologies.
    this.store.dispatch({ type: "view", view: { ...view, topologyId: view.topologyId || "containers" } });
    const stops = [
      poll(PEER_INTERVAL_MS, (signal) => this.fetchPeer(signal)),
      $effect.root(() => {
        $effect(() => {
          void this.store.moment;
          return untrack(() =>
            this.poll(TOPOLOGIES_INTERVAL_MS, (signal) => this.fetchTopologies(signal, ondenied)),
          );
        });
        $effect(() => {
          const { moment } = this.store;
          return untrack(() => this.watchProblems(moment));
        });
        $effect(() => {
          const url = this.liveAddress;
          return untrack(() => this.listen(url));
        });
        $effect(() => {
          const url = this.searchAddress;
          return untrack(() => this.watchSearch(url));
        });
        $effect(() => {
          const { card, cardMoment } = this.store;
          return untrack(
            () =>
              card && this.poll(DETAILS_INTERVAL_MS, (signal) => this.fetchCard(card, cardMoment, signal)),
          );
        });
        $effect(() =>
          this.store.peersOpen ? poll(MESH_INTERVAL_MS, (signal) => this.fetchMesh(signal)) : undefined,
        );
      }),
    ];
    const onHash = (): void => this.go.followUrl();
    window.addEventListener("popstate", onHash);
    window.addEventListener("hashchange", onHash);
    return () => {
      window.removeEventListener("popstate", onHash);
      window.removeEventListener("hashchange", onHash);
      for (const stop of stops) stop();
    };
  }

  retryNow(): void {
    this.stream?.retryNow();
  }

  /** The fields that a search can contain. Empty if the peer does not respond. */
  async searchFields(signal: AbortSignal): Promise<SearchField[]> {
    const { topologyId, options } = this.store.state.view;
    const response = await get(
      searchFieldsUrl(document.baseURI, topologyId, optionsAt(options, this.store.moment)),
      signal,
    );
    return response.type === "ok" ? parseSearchFields(response.body) : [];
  }

  private poll(liveIntervalMs: number, ask: (signal: AbortSignal) => Promise<void>): () => void {
    return poll(this.store.isPast ? PAST_INTERVAL_MS : liveIntervalMs, ask);
  }

  private async fetchPeer(signal: AbortSignal): Promise<void> {
    const response = await get(pathUrl(document.baseURI, "api"), signal);
    const peer = response.type === "ok" ? parsePeer(response.body) : null;
    if (peer) this.store.dispatch({ type: "peer", peer, atMs: Date.now() });
  }

  private async fetchMesh(signal: AbortSignal): Promise<void> {
    const response = await get(pathUrl(document.baseURI, "api/peers"), signal);
    if (response.type !== "ok") return;
    const mesh = parseMesh(response.body);
    if (mesh) this.store.dispatch({ type: "mesh", mesh });
  }

  private async fetchTopologies(signal: AbortSignal, ondenied: () => void): Promise<void> {
    const [topologies, probes] = await Promise.all([
      get(
        topologiesUrl(document.baseURI, optionsAt(this.store.state.view.options, this.store.moment)),
        signal,
      ),
      get(pathUrl(document.baseURI, "api/probes", optionsAt({}, this.store.moment)), signal),
    ]);
    if (signal.aborted) return;
    if (topologies.type === "denied") ondenied();
    if (topologies.type === "ok")
      this.store.dispatch({ type: "topologies", topologies: parseTopologies(topologies.body) });
    if (probes.type === "ok") this.store.dispatch({ type: "probes", probes: parseProbes(probes.body) });
    // If the network is dead, the stream can seem open for minutes, but a request fails after seconds. So a failed
    // request restarts the stream, and a response ends the delay before the next attempt to connect.
    if (topologies.type === "unreachable") this.stream?.restart();
    else this.stream?.retryNow();
    if (this.store.topologies.length > 0) this.go.correctUrl();
  }

  private listen(url: string): (() => void) | undefined {
    const series = new SeriesTracker();
    this.store.series = series.shown;
    if (url === "") return undefined;
    const { topologyId } = this.store.state.view;
    const nodes = new LiveNodes();
    let isOpen = true;
    const accept = (diff: Diff | null): void => {
      if (!diff || !isOpen) return;
      series.apply(this.store.state.nodes, diff, performance.now());
      this.store.series = series.shown;
      this.store.dispatch({ type: "diff", topologyId, diff });
    };
    function* apply(message: unknown): Steps {
      if (isOpen) accept(yield* nodes.apply(message));
    }
    const stream = new LiveStream(url, {
      onUp: (blocked) => {
        this.hasOpened = true;
        this.socketsBlocked = blocked;
        this.store.dispatch({ type: "linkUp" });
      },
      onLost: (retryAtMs) => this.store.dispatch({ type: "linkLost", retryAtMs }),
      onMessage: (message) => this.store.jobs.add(apply(message)),
    });
    this.stream = stream;
    return () => {
      stream.close();
      isOpen = false;
    };
  }

  /** The title of the tab counts the problems, so a hidden page asks for them too. */
  private watchProblems(moment: string): () => void {
    const url = pathUrl(document.baseURI, "api/problems", optionsAt({}, moment));
    let etag: string | undefined;
    let body: unknown = null;
    const ask = async (signal: AbortSignal): Promise<void> => {
      const response = await get(url, signal, etag);
      if (signal.aborted || response.type === "same") return;
      const isCurrent = response.type === "ok";
      etag = isCurrent ? response.etag : undefined;
      // Like the map, the last problems stay while the peer does not respond. Those of another moment do not.
      if (response.type !== "unreachable") body = isCurrent ? response.body : null;
      this.store.dispatch({
        type: "problems",
        problems: parseProblems(body),
        silences: parseSilences(body),
        unknowns: parseUnknowns(body),
        newErrors: parseNewErrors(body),
        isCurrent,
      });
    };
    return poll(moment === "" ? PROBLEMS_INTERVAL_MS : PAST_INTERVAL_MS, ask, { whileHidden: moment === "" });
  }

  private watchSearch(url: string): (() => void) | undefined {
    if (url === "") return undefined;
    const { query } = this.store.state.view;
    let etag = "";
    return this.poll(SEARCH_INTERVAL_MS, async (signal) => {
      const response = await get(url, signal, etag);
      if (signal.aborted) return;
      if (response.type === "ok") {
        etag = response.etag;
        this.store.dispatch({ type: "found", result: parseResult(response.body, query) });
      }
      if (response.type === "failed")
        this.store.dispatch({ type: "searchRefused", problem: parseProblem(response.body, query) });
    });
  }

  private async fetchCard(card: Card, moment: string, signal: AbortSignal): Promise<void> {
    const { view } = this.store.state;
    const options = optionsAt(card.topologyId === view.topologyId ? view.options : {}, moment);
    const isEdge = "source" in card;
    const response = await get(
      isEdge ? edgeUrl(document.baseURI, card, options) : detailUrl(document.baseURI, card, options),
      signal,
    );
    if (response.type !== "ok" && response.type !== "missing") {
      if (moment !== "" && !signal.aborted) this.store.dispatch({ type: "detailOutdated", card });
      return;
    }
    const body = response.type === "ok" ? response.body : null;
    const action: Action = isEdge
      ? { type: "edge", card, edge: parseEdge(body) }
      : { type: "detail", card, node: parseDetail(body) };
    if (!signal.aborted) this.store.dispatch(action);
  }
}
