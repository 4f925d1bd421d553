/** What a chart draws: its period, and its samples with gaps. */
import type { Span } from "../history/axis";
import type { Sample } from "../../core/protocol/protocol";
import { RECENT_MS } from "./sparkline";

/** With `peak`, the value is the mean of a step. */
export interface Point extends Sample {
  peak?: number;
}

/** One line. Its oldest sample is first. */
export interface Series {
  /** Empty for the only line of a chart. */
  label: string;
  samples: readonly Point[];
}

export interface ChartContent {
  title: string;
  format: string;
  lines: readonly Series[];
  /** A longer distance between two samples is a gap. */
  gapMs: number;
  /** The end of the axis, if the values are shares of a limit. */
  limit?: number | undefined;
  /** Whether each line lies on those before it. */
  isStacked?: boolean | undefined;
}

type Column = (number | null)[];

export function firstSampleMs(all: readonly Pick<Series, "samples">[]): number {
  return Math.min(...all.map(({ samples }) => samples[0]?.atMs ?? Infinity));
}

/** The period that all charts share. It begins with the oldest sample in the range, so that a young container fills its chart too. */
export function sharedSpan(all: readonly Series[], rangeMs: number, toMs: number): Span {
  return { fromMs: Math.min(toMs - RECENT_MS, Math.max(toMs - rangeMs, firstSampleMs(all))), toMs };
}

/** The times, the heights of each line, and then the peaks of each line. The value `null` interrupts a line. */
export function columnsOf({
  lines,
  gapMs,
  isStacked,
}: Pick<ChartContent, "lines" | "gapMs" | "isStacked">): [number[], ...Column[]] {
  const known = new Set(lines.flatMap(({ samples }) => samples.map(({ atMs }) => atMs)));
  const times = [...known]
    .sort((a, b) => a - b)
    .flatMap((atMs, i, all) => (atMs - (all[i - 1] ?? atMs) > gapMs ? [atMs - 1, atMs] : atMs));
  const points = lines.map(({ samples }) => new Map(samples.map((sample) => [sample.atMs, sample])));
  const columns = (part: "value" | "peak"): Column[] =>
    points.map((line) => times.map((atMs) => line.get(atMs)?.[part] ?? null));
  if (!isStacked) return [times, ...columns("value"), ...columns("peak")];
  const sumAt = (atMs: number, count: number): number =>
    points.slice(0, count).reduce((sum, line) => sum + (line.get(atMs)?.value ?? 0), 0);
  return [times, ...points.map((_, i) => times.map((atMs) => (known.has(atMs) ? sumAt(atMs, i + 1) : null)))];
}

/** The indexes of the values between two gaps. A line cannot show them. */
export function loneIndexes(values: readonly (number | null | undefined)[]): number[] {
  const has = (i: number): boolean => typeof values[i] === "number";
  return [...values.keys()].filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}
