/**
 * The state of a log pane. It shows the newest lines, the results of a search on the hosts, or the lines around a time. Each change
 * of these reads the logs again.
 */
import { formatLogTime } from "../../../core/format";
import type { LogRange } from "../../../core/net/control";
import type { Target } from "../../../core/model/control";
import { paneStrings } from "../strings";
import { parseAnsi } from "./ansi";
import { LINES_MAX, literalPattern, type Found, type LineView, type ViewLine } from "./line-view";
import { ReplicaLogs, type ReplicaLine, type Workload } from "./replicas";
import { sortKey } from "./resume";
import { isSearch, type LogState } from "./stream";
import { parseStructured } from "./structured";

export type RangeName = keyof typeof paneStrings.logRanges;

/** Start of each range, in seconds before now. */
const SINCE: Partial<Record<RangeName, number>> = { minutes: 600, hour: 3600, day: 86_400 };
const RECENT_LINES = 1000;
const OLDER_LINES = 500;
const COLOURS_MAX = 100;

export class LogViewer {
  // What the user has chosen. A change takes effect with `restart`.
  rangeName = $state<RangeName>("recent");
  query = $state("");
  isPattern = $state(false);
  level = $state("");
  /** See `Selection`. */
  group = $state("");
  isMerged = $state<boolean>();
  isFollowing = $state(true);

  /** The time around which the lines are shown. Empty for the newest lines and for results. */
  around = $state("");
  status = $state.raw<LogState | { type: "cancelled" }>({ type: "loading" });
  workload = $state.raw<Workload>();
  found = $state.raw<Found | null>(null);
  lines = $state(0);
  removed = $state(0);
  hasStderr = $state(false);
  isLoadingOlder = $state(false);

  private view: LineView | undefined;
  private logs: ReplicaLogs | undefined;
  private off = new AbortController();
  /** The time of the oldest line that was shown. */
  private oldest = "";
  private hasOlder = true;
  /** Whether the newest lines do not fit into the view, so that the logs are no longer read. */
  private isDetached = false;
  private hasRevealed = false;
  /** The names of the replicas, in the order of their colours. */
  private colours: string[] = [];
  /** Continue the streams that wait because the view is full. */
  private readonly waiting: (() => void)[] = [];

  constructor(private readonly target: Target) {}

  get hasFilter(): boolean {
    return this.query !== "" || this.level !== "";
  }

  /** The logs and the range that a download has: all lines since the first one, also those that were removed from the view. */
  get download(): { targets: Target[]; range: LogRange } {
    const range = { ...this.range(), tail: null };
    const targets = this.logs?.targets.length ? this.logs.targets : [this.target];
    return { targets, range: { ...range, sinceSeconds: secondOf(this.oldest) || range.sinceSeconds } };
  }

  /** Begins to fill a view. Returns the function that ends this. */
  attach(view: LineView, around: string): () => void {
    this.view = view;
    this.restart(around);
    return () => this.stop();
  }

  restart(around = ""): void {
    this.stop();
    this.off = new AbortController();
    this.view?.clear();
    // A regular expression can take exponential time in a browser, so only the host runs it.
    this.view?.search(this.isPattern ? "" : literalPattern(this.query));
    this.around = around;
    this.isFollowing = around === "";
    this.status = { type: "loading" };
    this.lines = this.removed = 0;
    this.hasStderr = this.isDetached = this.hasRevealed = this.isLoadingOlder = false;
    this.oldest = "";
    this.hasOlder = !isSearch(this.range());
    this.found = null;
    let isFirst = true;
    this.logs = new ReplicaLogs(this.target, this.range(), this, {
      onLines: (lines) => this.add(lines),
      onState: (state) => {
        this.status = state;
        this.count();
      },
      onWorkload: (workload) => {
        this.workload = workload;
        if (isFirst && around !== "") void this.loadOlder(around);
        isFirst = false;
      },
      whenReady: () => this.whenReady(),
    });
  }

  /** Ends a search, and keeps the lines that it has found. */
  cancel(): void {
    this.logs?.release();
    this.stop();
    this.status = { type: "cancelled" };
    this.count();
  }

  /** Call this when the user wants the newest lines again. */
  follow(): void {
    if (this.isDetached) this.restart(this.view?.lines.at(-1)?.time);
    for (const readOn of this.waiting.splice(0)) readOn();
  }

  go(step: 1 | -1): void {
    this.isFollowing = false;
    this.view?.go(step);
    this.count();
  }

  /** Adds the lines before the first one. */
  async loadOlder(until = this.view?.lines[0]?.time): Promise<void> {
    const { view, logs, off } = this;
    if (
      !view ||
      !logs ||
      !until ||
      this.isLoadingOlder ||
      !(this.hasOlder || (this.removed > 0 && !this.found))
    )
      return;
    this.isLoadingOlder = true;
    this.hasRevealed ||= until !== this.around;
    // Several lines can have the same time, so the host repeats some that are shown.
    const known = (): number => view.lines.filter(({ time = "" }) => sortKey(time) === sortKey(until)).length;
    const lines = await logs.older(until, OLDER_LINES + known(), off.signal);
    if (off.signal.aborted) return;
    this.isLoadingOlder = false;
    const older = lines?.slice(0, Math.max(0, lines.length - known())) ?? [];
    this.hasOlder = lines === null || older.length > 0;
    if (view.prepend(this.viewLines(older))) this.detach();
    this.note(older);
  }

  private detach(): void {
    this.isDetached = true;
    this.logs?.close();
  }

  private stop(): void {
    this.logs?.close();
    this.off.abort();
  }

  /** A search covers the whole log, unless the user has chosen a period. */
  private range(): LogRange {
    if (this.around !== "") return { sinceSeconds: secondOf(this.around), tail: null };
    const seconds = SINCE[this.rangeName];
    return {
      sinceSeconds: seconds === undefined ? null : -seconds,
      tail: this.rangeName === "recent" && !this.hasFilter ? RECENT_LINES : null,
      grep: this.isPattern ? this.query : literalPattern(this.query),
      level: this.level,
    };
  }

  /** While somebody reads older lines, no line is removed. So the stream waits when the view is full. */
  private async whenReady(): Promise<void> {
    if (!this.isFollowing && this.view?.isFull) await new Promise<void>((done) => this.waiting.push(done));
  }

  private add(lines: readonly ReplicaLine[]): void {
    // A request can only name a whole second. The lines up to `around` come from `loadOlder`.
    const start = sortKey(this.around);
    const wanted = start === "" ? lines : lines.filter(({ time }) => sortKey(time) > start);
    // The marked line must not make room for the lines after it.
    const room = start === "" || this.isFollowing ? wanted.length : LINES_MAX - this.lines + this.removed;
    const fitting = wanted.slice(0, Math.max(0, this.isDetached ? 0 : room));
    this.view?.append(this.viewLines(fitting));
    this.note(fitting);
    if (fitting.length < wanted.length) this.detach();
  }

  private note(lines: readonly ReplicaLine[]): void {
    const first = lines[0]?.time ?? "";
    if (first !== "" && (this.oldest === "" || sortKey(first) < sortKey(this.oldest))) this.oldest = first;
    this.lines += lines.length;
    this.removed = this.view?.removed ?? 0;
    this.hasStderr ||= lines.some((line) => line.channel === "stderr");
    this.count();
    if (this.around !== "" && !this.hasRevealed && !this.isLoadingOlder) this.reveal();
  }

  /** Marks the line at `around`. It can be centred only when later lines have arrived. */
  private reveal(): void {
    const shown = this.view?.lines ?? [];
    const wanted = shown.find(({ time = "" }) => sortKey(time) >= sortKey(this.around));
    this.hasRevealed = wanted !== undefined && wanted !== shown.at(-1);
    this.view?.reveal(wanted ?? shown.at(-1));
  }

  /** No number is shown while it could be a wrong zero. */
  private count(): void {
    const isKnown = this.lines > 0 || this.status.type === "live";
    const isShown = this.hasFilter && this.around === "" && isKnown;
    this.found = isShown
      ? { lines: this.lines - this.removed, current: this.view?.found.current ?? 0 }
      : null;
  }

  private viewLines(lines: readonly ReplicaLine[]): ViewLine[] {
    const range = this.range();
    return lines.map(({ channel, time, text, omitted, replica, container, level, isFrame }) => {
      const name = replica === "" ? [] : [{ text: `${replica} | `, style: this.colourOf(replica) }];
      const structured = parseStructured(text, level);
      return {
        time,
        prefix: formatLogTime(time),
        spans: [...name, ...(structured?.spans ?? parseAnsi(text))],
        suffix: omitted > 0 ? paneStrings.lineOmitted(omitted) : "",
        style: [channel === "stderr" ? "stderr" : "", level].join(" ").trim(),
        source: `${container} ${channel}`,
        isFolded: isFrame && !range.grep,
        ...(structured && { details: structured.details }),
        ...(isSearch(range) && { onopen: () => this.restart(time) }),
      };
    });
  }

  /** One of five colours. Red would look like an error. */
  private colourOf(replica: string): string {
    if (!this.colours.includes(replica))
      this.colours = [...(this.colours.length < COLOURS_MAX ? this.colours : []), replica];
    return `ansi-${6 - (this.colours.indexOf(replica) % 5)}`;
  }
}

/** Whole seconds since 1970. 0 for an empty time. */
function secondOf(time: string): number {
  return Math.floor(Date.parse(time) / 1000) || 0;
}
