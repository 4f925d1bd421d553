/** The axis of the time strip: its period, bars and labels. Positions are fractions of the width, from 0 to 1. */
import type { Problem } from "../../core/protocol/problems";
import { DAY_MS, formatClock, formatDay, HOUR_MS, MINUTE_MS } from "../../core/times";

export interface Span {
  fromMs: number;
  toMs: number;
}

/** What the user has chosen to see. */
export interface Frame {
  /** One of {@link RANGES_MS}. */
  rangeMs: number;
  /** The end of the period. `Infinity` follows the present. */
  endMs: number;
}

/** `Infinity` is all data. */
export const RANGES_MS = [15 * MINUTE_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS, 7 * DAY_MS, Infinity];

export const FIRST_FRAME: Frame = { rangeMs: HOUR_MS, endMs: Infinity };

/** Round times between two bars or two labels. */
const STEPS_MS = [
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR_MS),
  ...[1, 2, 7, 14].map((days) => days * DAY_MS),
];

/** The period of a frame. It is inside `reach`, the period with data, but at least a minute long. */
export function spanOf({ rangeMs, endMs }: Frame, reach: Span): Span {
  const toMs = Math.min(reach.toMs, Math.max(endMs, reach.fromMs + rangeMs));
  return { fromMs: Math.min(toMs - MINUTE_MS, Math.max(reach.fromMs, toMs - rangeMs)), toMs };
}

/** A frame of this range that shows the times. It follows the present if it can. Otherwise the times are in its middle. */
export function frameAround(rangeMs: number, timesMs: readonly number[], reach: Span): Frame {
  const [firstMs, lastMs] = [Math.min(...timesMs), Math.max(...timesMs)];
  const followsPresent = firstMs >= reach.toMs - 0.9 * rangeMs;
  return { rangeMs, endMs: followsPresent ? Infinity : (firstMs + lastMs + rangeMs) / 2 };
}

/** The frame itself if it shows all times. Otherwise one that does, with a longer range if necessary. */
export function frameShowing(frame: Frame, timesMs: readonly number[], reach: Span): Frame {
  const span = spanOf(frame, reach);
  if (timesMs.every((atMs) => clamp(atMs, reach) === clamp(atMs, span))) return frame;
  const lengthMs = Math.max(frame.rangeMs, Math.max(...timesMs) - Math.min(...timesMs));
  return frameAround(RANGES_MS.find((rangeMs) => rangeMs >= lengthMs) ?? Infinity, timesMs, reach);
}

export function clamp(atMs: number, { fromMs, toMs }: Span): number {
  return Math.min(toMs, Math.max(fromMs, atMs));
}

/** The position of a time. Times outside the span are at its ends. */
export function shareOf(atMs: number, span: Span): number {
  return (clamp(atMs, span) - span.fromMs) / (span.toMs - span.fromMs);
}

/** The time at a position, in whole seconds where the span allows it. */
export function timeAt(share: number, span: Span): number {
  return clamp(Math.round((span.fromMs + share * (span.toMs - span.fromMs)) / 1000) * 1000, span);
}

/** The shortest round step that divides the span into at most `countMax` parts. */
export function stepOf({ fromMs, toMs }: Span, countMax: number): number {
  const leastMs = (toMs - fromMs) / Math.max(1, countMax);
  return STEPS_MS.find((stepMs) => stepMs >= leastMs) ?? Math.ceil(leastMs / DAY_MS) * DAY_MS;
}

/** At most about `countMax` round times of the browser's time zone. Midnight is labelled with its day. */
export function ticksOf(span: Span, countMax: number): { atMs: number; label: string }[] {
  const stepMinutes = stepOf(span, countMax) / MINUTE_MS;
  const first = new Date(span.fromMs);
  const ticks = new Map<number, string>();
  // Minutes are counted on the wall clock, so that the labels stay round when daylight saving time begins or ends.
  for (let minutes = 0; ; minutes += stepMinutes) {
    const atMs = new Date(first.getFullYear(), first.getMonth(), first.getDate(), 0, minutes).getTime();
    if (!(atMs <= span.toMs)) return [...ticks].map(([atMs, label]) => ({ atMs, label }));
    const clock = formatClock(atMs).slice(0, 5);
    if (atMs >= span.fromMs) ticks.set(atMs, clock === "00:00" ? formatDay(atMs) : clock);
  }
}

export type ProblemSpan = Span & Pick<Problem, "isCritical" | "summary">;

/** The periods of the problems that overlap the span. Critical ones are last, so that they cover the warnings. */
export function problemSpansOf(problems: readonly Problem[], span: Span): ProblemSpan[] {
  return problems
    .map(({ sinceMs, untilMs, isCritical, summary }) => ({
      fromMs: sinceMs,
      toMs: untilMs ?? Infinity,
      isCritical,
      summary,
    }))
    .filter(({ fromMs, toMs }) => toMs > span.fromMs && fromMs <= span.toMs)
    .sort((a, b) => Number(a.isCritical) - Number(b.isCritical));
}

export interface Bar extends Span {
  changes: number;
  /** From 0 to 1. It grows with the square root, so that one change is visible beside a deployment. */
  height: number;
}

/** The steps with changes that overlap the span. */
export function barsOf(
  activity: { fromMs: number; stepMs: number; changes: readonly number[] },
  span: Span,
): Bar[] {
  const bars = activity.changes
    .map((changes, i) => {
      const fromMs = activity.fromMs + i * activity.stepMs;
      return { fromMs, toMs: fromMs + activity.stepMs, changes };
    })
    .filter(({ fromMs, toMs, changes }) => changes > 0 && toMs > span.fromMs && fromMs < span.toMs);
  const most = Math.max(4, ...bars.map(({ changes }) => changes));
  return bars.map((bar) => ({ ...bar, height: Math.sqrt(bar.changes / most) }));
}
