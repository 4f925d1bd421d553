/** Parses `GET api/history/metrics`: the stored metrics of a node. */
import { fields, list, shownText, withId } from "../model/parse";
import { parseSample, type Sample } from "../model/protocol";
import type { Period } from "../panels/sparkline";
import { parseSpan } from "./overview";

/** The samples of one metric, the oldest first. */
export interface Chart {
  samples: readonly Sample[];
  period: Period;
}

export interface Charts {
  /** A metric that is not stored has a chart without samples. */
  chartOf: (metricId: string) => Chart;
  /** The time of the oldest sample. `null` if there is none. */
  firstMs: number | null;
  /** Why samples are missing. Empty if the peer names no reason. */
  problem: string;
}

/** Hosts store a sample every 15 s. One missing sample does not interrupt a line. */
export const STORED_GAP_MS = 40_000;

/** The peer reduces a metric to at most this number of samples. */
const SAMPLES_MAX = 500;

/** A distance between two samples is a gap if it is this many times the usual one. */
const GAP_FACTOR = 2.5;

/** Minimum number of distances that say which one is usual. */
const DISTANCES_MIN = 4;

const parseSeries = withId(
  "id",
  (f, id) => [id, list(f["samples"], parseSample).sort((a, b) => a.atMs - b.atMs)] as const,
);

export function parseCharts(raw: unknown): Charts {
  const series = new Map(list(fields(raw)?.["metrics"], parseSeries));
  const { fromMs, toMs } = parseSpan(raw) ?? { fromMs: 0, toMs: 1 };
  const starts = [...series.values()].flatMap((samples) => samples[0]?.atMs ?? []);
  const firstMs = starts.length > 0 ? Math.min(...starts) : null;
  const chartOf = (metricId: string): Chart => {
    const samples = series.get(metricId) ?? [];
    const usualMs = Math.max((toMs - fromMs) / SAMPLES_MAX, medianDistance(samples));
    // The charts begin with the data, so that a young container fills them too.
    return {
      samples,
      period: { fromMs: firstMs ?? fromMs, toMs, gapMs: Math.max(STORED_GAP_MS, GAP_FACTOR * usualMs) },
    };
  };
  return { chartOf, firstMs, problem: shownText(fields(raw)?.["problem"]) };
}

/** 0 if there are too few samples. */
function medianDistance(samples: readonly Sample[]): number {
  const distances = samples.slice(1).map(({ atMs }, i) => atMs - (samples[i]?.atMs ?? atMs));
  return distances.length < DISTANCES_MIN
    ? 0
    : (distances.sort((a, b) => a - b)[(distances.length - 1) >> 1] ?? 0);
}
