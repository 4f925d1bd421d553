/** The state of the time strip: its period, and the changes and problems in this period. */
import { untrack } from "svelte";
import { NO_PROBLEMS, parseProblems } from "../../core/protocol/problems";
import { get, pathUrl, poll } from "../../core/net/api";
import type { Session } from "../../core/session/session";
import { barsOf, FIRST_FRAME, problemSpansOf, spanOf, stepOf, type Span } from "./axis";
import { parseOverview, type Overview } from "./overview";
import { rfc3339 } from "../../core/times";

const OPEN_INTERVAL_MS = 5000;
const FOLDED_INTERVAL_MS = 60_000;

/** Maximum number of bars. Up to six hours have a bar for each minute. */
const BARS_MAX = 360;

export class Timeline {
  isOpen = $state(false);
  frame = $state.raw(FIRST_FRAME);
  /** `null` until the peer has responded. */
  overview = $state.raw<Overview | null>(null);
  /** While the user drags a marker, the period stays as it was. */
  held = $state.raw<Span | null>(null);
  readonly span = $derived(this.held ?? (this.overview && spanOf(this.frame, this.overview.reach)));
  readonly bars = $derived(this.overview && this.span ? barsOf(this.overview.activity, this.span) : []);
  private problems = $state.raw(NO_PROBLEMS);
  /** The open and the ended problems that overlap the period. */
  readonly problemSpans = $derived(this.span ? problemSpansOf(this.problems, this.span) : []);

  constructor(private readonly session: Session) {}

  /** Asks the peer again and again. Call this in an effect, which then starts again for another period. */
  watch(): () => void {
    void this.frame;
    const intervalMs = this.isOpen ? OPEN_INTERVAL_MS : FOLDED_INTERVAL_MS;
    return untrack(() =>
      poll(intervalMs, async (signal) => {
        await this.fetch(signal);
        await this.fetchProblems(signal);
      }),
    );
  }

  /** The last moment that the peer can show. It is asked for, because the browser knows the peer's clock only roughly. */
  async latestMs(): Promise<number> {
    await this.fetch(new AbortController().signal);
    return this.overview?.reach.toMs ?? this.estimatedEndMs();
  }

  private async fetch(signal: AbortSignal): Promise<void> {
    const { frame } = this;
    const span = spanOf(frame, { fromMs: this.overview?.reach.fromMs ?? 0, toMs: this.estimatedEndMs() });
    const stepMs = stepOf(span, BARS_MAX);
    // Bars begin at multiples of their length, so that they keep their heights while the period advances.
    const url = pathUrl(document.baseURI, "api/history", {
      from: rfc3339(Math.floor(span.fromMs / stepMs) * stepMs),
      to: rfc3339(Math.ceil(span.toMs / stepMs) * stepMs),
      step: String(stepMs / 1000),
    });
    const response = await get(url, signal);
    if (response.type !== "ok" || frame !== this.frame) return;
    this.overview = parseOverview(response.body) ?? this.overview;
  }

  private async fetchProblems(signal: AbortSignal): Promise<void> {
    if (!this.span) return;
    const url = pathUrl(document.baseURI, "api/problems", { since: rfc3339(this.span.fromMs) });
    const response = await get(url, signal);
    if (response.type === "ok") this.problems = parseProblems(response.body);
  }

  private estimatedEndMs(): number {
    return Date.now() + this.session.state.clockOffsetMs;
  }
}
