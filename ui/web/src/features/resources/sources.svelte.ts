/**
 * Loads what the resources view shows. One stream has all hosts. Containers and processes come from the details of a host, so the page
 * gets them only for the hosts on the screen, and all values of a host are from one response.
 */
import { untrack } from "svelte";
import { SvelteMap } from "svelte/reactivity";
import { MomentReader } from "../history/moment";
import { parseDetail, type NodeDetail } from "../../core/protocol/node-details";
import type { NodeSummary } from "../../core/protocol/protocol";
import { detailUrl, get, liveUrl, optionsAt, PAST_INTERVAL_MS, pathUrl, poll } from "../../core/net/api";
import { watchMembers } from "../../core/net/members";
import type { Session } from "../../core/session/session";

/** The details of a host can be large. So the pause between two rounds grows with the number of hosts on the screen. */
const PAUSE_PER_HOST_MS = 1000;
const PAUSE_MIN_MS = 2000;
/** Hosts that the user scrolls past in less time are not requested. */
const REST_MS = 120;

export class Sources {
  /** `null` until the first response. */
  hosts = $state.raw<ReadonlyMap<string, NodeSummary> | null>(null);
  /** Whether the peer could not send the hosts of a past moment. */
  hasFailed = $state(false);
  /** By the id of the host. `null` if the last request has failed. */
  readonly details = new SvelteMap<string, NodeDetail | null>();

  /** Create it while a component starts. It stops with the component. `onScreen` returns ids of hosts. */
  constructor(
    private readonly session: Session,
    onScreen: () => readonly string[],
  ) {
    /** Only the stream of the map notices a dead network soon. So the stream of the hosts ends and starts with it. */
    const isLive = $derived(session.state.link.status === "live");
    const wanted = $derived(onScreen().join("\n"));
    $effect(() => {
      const { moment } = session;
      untrack(() => this.details.clear());
      this.hasFailed = false;
      if (moment === "") return undefined;
      this.hosts = null;
      return untrack(() => poll(PAST_INTERVAL_MS, (signal) => this.fetchPastHosts(moment, signal)));
    });
    $effect(() => {
      if (!isLive) return undefined;
      const url = liveUrl(document.baseURI, "hosts", {});
      return watchMembers(url, session.jobs, (hosts) => (this.hosts = hosts));
    });
    $effect(() => {
      const [ids, moment] = [wanted.split("\n").filter((id) => id !== ""), session.moment];
      return isLive || moment !== "" ? untrack(() => this.watchDetails(ids, moment)) : undefined;
    });
  }

  private async fetchPastHosts(timestamp: string, signal: AbortSignal): Promise<void> {
    const url = pathUrl(document.baseURI, "api/history/map", { topology: "hosts", timestamp });
    const response = await get(url, signal);
    const past =
      response.type === "ok" && (await this.session.jobs.run(new MomentReader().apply(response.body)));
    if (signal.aborted) return;
    this.hasFailed = !past;
    if (past) this.hosts = past.nodes;
  }

  private watchDetails(ids: readonly string[], moment: string): () => void {
    for (const id of this.details.keys()) if (!ids.includes(id)) this.details.delete(id);
    const pauseMs = moment === "" ? Math.max(PAUSE_MIN_MS, PAUSE_PER_HOST_MS * ids.length) : PAST_INTERVAL_MS;
    let stop: (() => void) | undefined;
    const timer = setTimeout(() => {
      stop = poll(pauseMs, (signal) => this.fetchDetails(ids, moment, signal));
    }, REST_MS);
    return () => {
      clearTimeout(timer);
      stop?.();
    };
  }

  /** Asks for one host after the other. Those without details are first. */
  private async fetchDetails(ids: readonly string[], moment: string, signal: AbortSignal): Promise<void> {
    const isKnown = (id: string): number => Number(this.details.has(id));
    for (const id of [...ids].sort((a, b) => isKnown(a) - isKnown(b))) {
      const url = detailUrl(document.baseURI, { topologyId: "hosts", id }, optionsAt({}, moment));
      const response = await get(url, signal);
      if (signal.aborted) return;
      this.details.set(id, response.type === "ok" ? parseDetail(response.body) : null);
    }
  }
}
