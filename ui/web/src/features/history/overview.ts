/** Parses `GET api/history`: the recorded period, and the number of changes over time. */
import { fields, list, number, shownText, timestamp, wholeNumber } from "../../core/protocol/parse";
import type { Span } from "./axis";
import { MINUTE_MS } from "../../core/times";

export interface Overview {
  /** The period with data. It ends with the time of the response. */
  reach: Span;
  bytes: number;
  bytesMax: number;
  /** Why the peer cannot write one of the files of its history. Empty if it can. */
  problem: string;
  activity: { fromMs: number; stepMs: number; changes: number[] };
  /** The periods in which the peer did not record. */
  gaps: Span[];
}

/** Returns `null` if the response has no time. */
export function parseOverview(raw: unknown): Overview | null {
  const f = fields<"Overview">(raw);
  const toMs = timestamp(f?.now);
  if (!f || toMs === null) return null;
  const activity = fields<"Activity">(f.activity) ?? {};
  return {
    reach: { fromMs: Math.min(toMs, timestamp(f.from) ?? toMs), toMs },
    bytes: wholeNumber(f.bytes),
    bytesMax: wholeNumber(f.bytesMax),
    problem: shownText(f.problem ?? f.changeStore?.problem),
    activity: {
      fromMs: timestamp(activity.from) ?? 0,
      stepMs: Math.max(MINUTE_MS, number(activity.stepSeconds) * 1000),
      changes: list(activity.changes, wholeNumber),
    },
    gaps: list(f.gaps, parseSpan),
  };
}

export function parseSpan(raw: unknown): Span | null {
  const [fromMs, toMs] = [timestamp(fields<"Period">(raw)?.from), timestamp(fields<"Period">(raw)?.to)];
  return fromMs !== null && toMs !== null && fromMs < toMs ? { fromMs, toMs } : null;
}
