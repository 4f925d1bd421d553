/** Draws the recent history of a metric as SVG path data. */
import type { Metric, Sample } from "../../core/protocol/protocol";

export interface Sparkline {
  line: string;
  area: string;
  low: number;
  high: number;
}

/** The time that a chart covers. */
export interface Period {
  fromMs: number;
  toMs: number;
  /** A longer gap between two samples interrupts the line. */
  gapMs: number;
}

/** Length of the recent history. It ends with the newest sample. */
export const RECENT_MS = 120_000;

/** A longer distance between two recent samples is a gap. */
export const RECENT_GAP_MS = 15_000;

/** The limit of which a metric is a share. The maximum of other metrics is only their highest sample. */
export function limitOf({ id, format, max, unlimited }: Metric): number | undefined {
  if (format === "percent") return 100;
  return !unlimited && max > 0 && (format === "filesize" || id === "open_files_count") ? max : undefined;
}

/** The samples that are drawn, oldest first. */
export function recentSamples(metric: Metric): Sample[] {
  const samples = [...metric.samples].sort((a, b) => a.atMs - b.atMs);
  const newest = samples.at(-1)?.atMs ?? 0;
  return samples.filter((sample) => sample.atMs >= newest - RECENT_MS);
}

/** The period of {@link recentSamples}. */
export function recentPeriod(samples: readonly Sample[], gapMs = RECENT_GAP_MS): Period {
  const toMs = samples.at(-1)?.atMs ?? 0;
  return { fromMs: toMs - RECENT_MS, toMs, gapMs };
}

/**
 * Draws the samples as a line. Returns `null` if there are fewer than two. The scale goes from 0 to the limit, or else to a
 * little above the highest value.
 */
export function sparkline(
  samples: readonly Sample[],
  width: number,
  height: number,
  { fromMs, toMs, gapMs } = recentPeriod(samples),
  limit?: number,
): Sparkline | null {
  const newest = samples.at(-1);
  if (!newest || samples.length < 2) return null;
  const values = samples.map((sample) => sample.value);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const scale = Math.max(high, limit ?? high * 1.15, Number.EPSILON);
  const x = (sample: Sample): number => round(width * ((sample.atMs - fromMs) / (toMs - fromMs)));
  const y = (sample: Sample): number =>
    round(height - (Math.max(0, sample.value) / scale) * (height - 2) - 1);
  let line = "";
  let area = "";
  for (const run of runs(samples, gapMs)) {
    const points = run.map((sample) => `${x(sample)} ${y(sample)}`).join("L");
    const [first, last] = [run[0] ?? newest, run.at(-1) ?? newest];
    line += `M${points}`;
    area += `M${x(first)} ${height}L${points}L${x(last)} ${height}Z`;
  }
  return { line, area, low, high };
}

/** The sample that is nearest to a time. Returns `undefined` if the time is in a gap, or far outside the samples. */
export function sampleAt(samples: readonly Sample[], atMs: number, gapMs: number): Sample | undefined {
  const distance = (sample?: Sample): number => (sample ? Math.abs(sample.atMs - atMs) : Infinity);
  const index = samples.findLastIndex((sample) => sample.atMs <= atMs);
  const [before, after] = [samples[index], samples[index + 1]];
  const nearest = distance(before) <= distance(after) ? before : after;
  // The next sample can still arrive, so the last one is valid until a gap is certain.
  return distance(nearest) <= (after ? gapMs / 2 : gapMs) ? nearest : undefined;
}

/** Splits the samples at the gaps. */
function runs(samples: readonly Sample[], gapMs: number): Sample[][] {
  const found: Sample[][] = [];
  let before = -Infinity;
  for (const sample of samples) {
    if (sample.atMs - before > gapMs) found.push([]);
    found.at(-1)?.push(sample);
    before = sample.atMs;
  }
  return found;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
