/**
 * Loads past maps for the session. The user chooses their times with the one or two markers of the time strip. At most one request
 * for a map is in flight, and times that a marker passes meanwhile are skipped.
 */
import { untrack } from "svelte";
import { edgeKey } from "../../core/protocol/ids";
import { sentence } from "../../core/format";
import { fields } from "../../core/protocol/parse";
import { INITIAL } from "../../core/model/state";
import type { Card, View } from "../../core/model/url";
import { get, messageOf, pathUrl, type ApiResponse, type Options } from "../../core/net/api";
import type { Session } from "../../core/session/session";
import { compare } from "./compare";
import { MomentReader } from "./moment";
import type { Moment, Comparison, PastState } from "../../core/model/past";
import { historyStrings } from "./strings";

export type Markers = Pick<View, "at" | "compare">;
export type Marker = keyof Markers;
export type Direction = "earlier" | "later";

export const LIVE: Markers = { at: "", compare: "" };

/**
 * The address follows a moving marker when it has rested for this time. Details, search and counts follow the address. Browsers limit
 * how often it may change.
 */
const REST_MS = 300;
const RETRY_MS = 3000;

/** Maximum number of key presses that wait for the peer. Further ones are ignored. */
const STEPS_MAX = 8;

interface Step {
  marker: Marker;
  direction: Direction;
  /** Whether the step continues a movement, so that it gets no entry in the browser's history. */
  continues: boolean;
}

/** What one marker has received. */
interface Cursor {
  /** The request without the time. Another topology or other options need another cursor. */
  url: string;
  reader: MomentReader;
  /** The time that the marker had for `moment`. */
  time: string;
  moment: Moment | null;
  /** Whether `moment` comes from a step, which leaves out the metrics of edges because they are slow to compute. */
  lacksMetrics: boolean;
}

export class Past implements PastState {
  /** Where the markers are. While one of them moves, this is ahead of the address. */
  markers = $state.raw(LIVE);
  moments = $state.raw<readonly Moment[]>([]);
  comparison = $state.raw<Comparison | null>(null);
  /** Why the map could not be loaded. Empty if it was. */
  problem = $state("");
  /** The direction in which the last step has found no further change. */
  end = $state<Direction | null>(null);
  isLoading = $state(false);

  private readonly cursors: Partial<Record<Marker, Cursor>> = {};
  private steps: Step[] = [];
  private isOutdated = false;
  private restTimer: ReturnType<typeof setTimeout> | undefined;
  private retryTimer: ReturnType<typeof setTimeout> | undefined;
  private readonly off = new AbortController();

  constructor(private readonly session: Session) {}

  get absence(): { title: string; text: string } | null {
    if (this.problem !== "") return { title: historyStrings.failedTitle, text: this.problem };
    const isUnrecorded = this.moments.at(-1)?.isRecorded === false;
    return isUnrecorded
      ? { title: historyStrings.unrecordedTitle, text: historyStrings.unrecordedText }
      : null;
  }

  get momentOfGoneCard(): string | undefined {
    const { nodes, edges } = this.comparison?.marks ?? {};
    const isGone = (card: Card): boolean =>
      ("id" in card ? nodes?.get(card.id) : edges?.get(edgeKey(card.source, card.target))) === "gone";
    return this.session.state.view.cards.some(isGone) ? this.moments[0]?.time : undefined;
  }

  /** Follows the address until the returned function is called. */
  start(): () => void {
    const { session } = this;
    session.past = this;
    const stop = $effect.root(() => {
      const { at, compare } = $derived(session.state.view);
      const url = $derived(this.url());
      $effect(() => {
        const markers = { at, compare };
        untrack(() => this.place(markers));
      });
      $effect(() => {
        void url;
        untrack(() => void this.load());
      });
    });
    return () => {
      stop();
      this.off.abort();
      this.place(LIVE);
      session.past = null;
    };
  }

  /** Moves markers, with a new entry in the browser's history. */
  jump(change: Partial<Markers>): void {
    this.rest();
    this.steps = [];
    this.place({ ...this.markers, ...change });
    this.session.go.setMoments(this.markers, "push");
  }

  /** Continues a movement that has begun with {@link jump}. */
  slide(change: Partial<Markers>): void {
    this.place({ ...this.markers, ...change });
    this.restTimer = setTimeout(() => this.rest(), REST_MS);
  }

  /** Writes the end of a movement into the address now. */
  rest(): void {
    if (this.restTimer !== undefined) this.session.go.setMoments(this.markers, "replace");
    clearTimeout(this.restTimer);
    this.restTimer = undefined;
  }

  /** Moves a marker to the previous or next change. A key that is held down does not run ahead of the peer. */
  step(step: Step): void {
    if (this.steps.length < (step.continues ? 1 : STEPS_MAX)) this.steps.push(step);
    void this.load();
  }

  private place(markers: Markers): void {
    if (markers.at === this.markers.at && markers.compare === this.markers.compare) return;
    clearTimeout(this.restTimer);
    this.restTimer = undefined;
    this.markers = markers;
    this.end = null;
    if (markers.at !== "") return void this.load();
    this.steps = [];
    this.describe([], null, "");
  }

  private async load(): Promise<void> {
    this.isOutdated = true;
    if (this.isLoading) return;
    clearTimeout(this.retryTimer);
    this.isLoading = true;
    try {
      while (this.markers.at !== "" && (this.isOutdated || this.steps.length > 0)) {
        this.isOutdated = false;
        await this.update();
      }
    } finally {
      this.isLoading = false;
    }
  }

  /** Takes one step if there is one, and shows the moments of the markers. */
  private async update(): Promise<void> {
    const url = this.url();
    const step = this.steps.shift();
    if (step) await this.takeStep(step);
    // The round after the last step gets the metrics.
    if (step) this.isOutdated = true;
    const moments: Moment[] = [];
    for (const marker of ["at", "compare"] as const) {
      const [cursor, time] = [this.cursorOf(marker), this.markers[marker]];
      if (time === "") continue;
      const isCurrent = cursor.time === time && (step !== undefined || !cursor.lacksMetrics);
      const response = isCurrent ? null : await this.read(cursor, time, {});
      if (!cursor.moment) return this.fail(response);
      moments.push(cursor.moment);
    }
    const [earlier, later] = moments.sort((a, b) => a.atMs - b.atMs);
    const isComparable = earlier?.isRecorded && later?.isRecorded;
    const comparison = isComparable ? await this.session.jobs.run(compare(earlier, later)) : null;
    const last = later ?? earlier;
    if (!last || this.markers.at === "" || url !== this.url()) return;
    this.show(comparison ?? last, last.atMs);
    this.describe(moments, comparison, "");
  }

  private async takeStep({ marker, direction, continues }: Step): Promise<void> {
    const [cursor, from] = [this.cursorOf(marker), this.markers[marker]];
    if (from === "") return;
    const response = await this.read(cursor, from, { move: direction, only: "structure" });
    // The user may have moved the marker meanwhile.
    if (response.type !== "ok" || !cursor.moment || this.markers[marker] !== from) return;
    const { steps } = this;
    if (fields<"PastMap">(response.body)?.atEnd === true) this.end = direction;
    else if (continues) this.slide({ [marker]: cursor.time });
    else this.jump({ [marker]: cursor.time });
    this.steps = steps;
  }

  /** Moves a cursor to a time, or with `move` to the change beside it. If this fails, the cursor has no moment. */
  private async read(
    cursor: Cursor,
    time: string,
    more: { move?: Direction; only?: "structure" },
  ): Promise<ApiResponse> {
    const { position } = cursor.reader;
    const url = this.url({ timestamp: time, ...more, ...(position && { since: position }) });
    const response = await get(url, this.off.signal);
    cursor.moment =
      response.type === "ok" ? await this.session.jobs.run(cursor.reader.apply(response.body)) : null;
    cursor.lacksMetrics = more.only !== undefined;
    cursor.time = cursor.moment ? (more.move ? cursor.moment.time : time) : "";
    return response;
  }

  /** Empties the map, because its nodes are from another time than the page says. */
  private fail(response: ApiResponse | null): void {
    if (this.markers.at === "") return;
    const reason = response?.type === "failed" ? sentence(messageOf(response.body)) : "";
    this.steps = [];
    this.show(INITIAL, Date.parse(this.markers.at));
    this.describe(
      [],
      null,
      reason || (response?.type === "missing" ? historyStrings.noTopology : historyStrings.noResponse),
    );
    this.retryTimer = setTimeout(() => void this.load(), RETRY_MS);
  }

  private show({ nodes, edgeStats }: Pick<Moment, "nodes" | "edgeStats">, pastMs: number): void {
    this.session.applyDiff({ reset: true, nodes: [...nodes.values()], remove: [], edgeStats, pastMs });
  }

  private describe(moments: readonly Moment[], comparison: Comparison | null, problem: string): void {
    this.moments = moments;
    this.comparison = comparison;
    this.problem = problem;
    this.session.changeMarks = comparison?.marks ?? null;
  }

  private cursorOf(marker: Marker): Cursor {
    const [cursor, url] = [this.cursors[marker], this.url()];
    if (cursor?.url === url) return cursor;
    return (this.cursors[marker] = {
      url,
      reader: new MomentReader(),
      time: "",
      moment: null,
      lacksMetrics: false,
    });
  }

  private url(more: Options = {}): string {
    const { topologyId, options } = this.session.state.view;
    return pathUrl(document.baseURI, "api/history/map", { ...options, topology: topologyId, ...more });
  }
}
