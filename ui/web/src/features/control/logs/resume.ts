/**
 * Remembers where a log was interrupted, so that no line is missing or repeated afterwards. A request for the rest of a log can only
 * name a full second. So after an interruption, the host repeats the lines of this second that the page already has.
 */
import type { LogLine } from "./lines";

export class Resume {
  /** Sort key of the newest line. */
  private newest = "";
  /** Number of lines with the key `newest`. Several lines can have the same time. */
  private same = 0;
  /** The newest key before the last {@link restart}, and how many lines with this key the host has not repeated yet. */
  private known = "";
  private toRepeat = 0;

  /** The time of the newest line, in whole seconds since 1970. `null` if no line had a time. */
  get sinceSeconds(): number | null {
    return this.newest === "" ? null : Number(this.newest.slice(0, SECONDS_DIGITS));
  }

  /** Begins a new connection, which repeats lines from {@link sinceSeconds} on. */
  restart(): void {
    this.known = this.newest;
    this.toRepeat = this.same;
  }

  /** Whether the line is new. Lines without a time always count as new. */
  accept(line: LogLine): boolean {
    const key = sortKey(line.time);
    if (key === "") return true;
    if (key < this.known) return false;
    if (key === this.known && this.toRepeat > 0) {
      this.toRepeat -= 1;
      return false;
    }
    if (key === this.newest) this.same += 1;
    else if (key > this.newest) [this.newest, this.same] = [key, 1];
    return true;
  }
}

/** The lines in the order of their times. Lines with equal times keep their order. */
export function byTime<Line extends { time: string }>(lines: readonly Line[]): Line[] {
  const keyed = lines.map((line) => ({ line, key: sortKey(line.time) }));
  return keyed.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key)).map(({ line }) => line);
}

const SECONDS_DIGITS = 12;
const FRACTION_DIGITS = 9;

/** Seconds since 1970 and nanoseconds as digits of a fixed length, so that two keys can be compared as texts. */
export function sortKey(time: string): string {
  const [, fraction = ""] = /\.(\d+)/.exec(time) ?? [];
  const atMs = Date.parse(time.replace(/\.\d+/, ""));
  if (!Number.isFinite(atMs) || atMs < 0) return "";
  return String(atMs / 1000).padStart(SECONDS_DIGITS, "0") + fraction.padEnd(FRACTION_DIGITS, "0");
}
