/** What a chart draws: its period, and its samples with gaps. */
import type { Span } from "../history/axis";
import type { Sample } from "../protocol/protocol";
import { RECENT_MS, runs } from "../panels/sparkline";

/** The samples of one metric, the oldest first. A distance above `gapMs` between two of them is a gap. */
export interface Series {
  samples: readonly Sample[];
  gapMs: number;
}

/** The period that all charts share. It begins with the oldest sample in the range, so that a young container fills its chart too. */
export function sharedSpan(all: readonly Series[], rangeMs: number, toMs: number): Span {
  const firstMs = Math.min(...all.map(({ samples }) => samples[0]?.atMs ?? Infinity));
  return { fromMs: Math.min(toMs - RECENT_MS, Math.max(toMs - rangeMs, firstMs)), toMs };
}

/** The times and the values of a line. The value `null` interrupts it. */
export function columnsOf({ samples, gapMs }: Series): [number[], (number | null)[]] {
  const points = runs(samples, gapMs).flatMap((run, i) =>
    i > 0 && run[0] ? [{ atMs: run[0].atMs - 1, value: null }, ...run] : run,
  );
  return [points.map(({ atMs }) => atMs), points.map(({ value }) => value)];
}

/** The indexes of the values between two gaps. A line cannot show them. */
export function loneIndexes(values: readonly (number | null | undefined)[]): number[] {
  const has = (i: number): boolean => typeof values[i] === "number";
  return [...values.keys()].filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}
