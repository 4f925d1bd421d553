/** Loads and parses `GET api/history/metrics`: the stored metrics of a node. */
import { fields, list, shownText, text, timestamp, withId, type Fields } from "../../core/protocol/parse";
import { parseSample, type Sample } from "../../core/protocol/protocol";
import type { NodeCard } from "../../core/model/url";
import { get, pathUrl } from "../../core/net/api";
import type { Period } from "./sparkline";
import { parseSpan } from "../history/overview";
import { historyStrings } from "../history/strings";
import { rfc3339 } from "../../core/times";

/** A deployment, a restart or the beginning of a problem. */
export interface Mark {
  atMs: number;
  kind: string;
  text: string;
}

/** The samples of one metric, the oldest first. */
export interface Chart {
  marks: readonly Mark[];
  samples: readonly Sample[];
  period: Period;
}

export interface Charts {
  /** The ids of the stored metrics. */
  metrics: string[];
  /** A metric that is not stored has a chart without samples. */
  chartOf: (metricId: string) => Chart;
  /** The time of the oldest sample. `null` if there is none. */
  firstMs: number | null;
  /** Why samples are missing. Empty if the peer names no reason. */
  problem: string;
}

/** Which stored samples to load. */
export interface StoredPeriod {
  /** `Infinity` for all samples. */
  rangeMs: number;
  /** The end of the period, by the peer's clock. */
  nowMs: number;
  /** The same end, if it is a past moment. Otherwise empty. */
  moment: string;
  /** A moment at which the node existed, if it is gone at the end. */
  seenAt?: string;
}

/** Hosts store their metrics at this interval. */
export const STORED_INTERVAL_MS = 15_000;

/** One missing sample does not interrupt a line. */
export const STORED_GAP_MS = 40_000;

/** The peer reduces a metric to at most this number of samples. */
const SAMPLES_MAX = 500;

/** A distance between two samples is a gap if it is this many times the usual one. */
const GAP_FACTOR = 2.5;

/** Minimum number of distances that say which one is usual. */
const DISTANCES_MIN = 4;

const parseSeries = withId(
  "id",
  (f: Fields<"Series">, id) => [id, list(f.samples, parseSample).sort((a, b) => a.atMs - b.atMs)] as const,
);

export function parseMark(raw: unknown): Mark | null {
  const f = fields<"Mark">(raw);
  const atMs = timestamp(f?.at);
  return f && atMs !== null ? { atMs, kind: text(f.kind), text: shownText(f.text) } : null;
}

/** Never throws. If the request fails, the charts are empty and have a `problem`. */
export async function loadCharts(
  { topologyId, id }: NodeCard,
  { rangeMs, nowMs, moment, seenAt }: StoredPeriod,
  signal: AbortSignal,
): Promise<Charts> {
  const path = `api/history/metrics/${encodeURIComponent(topologyId)}/${encodeURIComponent(id)}`;
  const parameters = {
    ...(rangeMs < Infinity && { from: rfc3339(nowMs - rangeMs) }),
    ...(moment && { to: moment }),
    ...(seenAt && { timestamp: seenAt }),
  };
  const response = await get(pathUrl(document.baseURI, path, parameters), signal);
  return parseCharts(response.type === "ok" ? response.body : { problem: historyStrings.chartsFailed });
}

export function parseCharts(raw: unknown): Charts {
  const series = new Map(list(fields<"StoredMetrics">(raw)?.metrics, parseSeries));
  const { fromMs, toMs } = parseSpan(raw) ?? { fromMs: 0, toMs: 1 };
  const starts = [...series.values()].flatMap((samples) => samples[0]?.atMs ?? []);
  const firstMs = starts.length > 0 ? Math.min(...starts) : null;
  const marks = list(fields<"StoredMetrics">(raw)?.marks, parseMark);
  const chartOf = (metricId: string): Chart => {
    const samples = series.get(metricId) ?? [];
    const usualMs = Math.max((toMs - fromMs) / SAMPLES_MAX, medianDistance(samples));
    // The charts begin with the data, so that a young container fills them too.
    return {
      marks,
      samples,
      period: { fromMs: firstMs ?? fromMs, toMs, gapMs: Math.max(STORED_GAP_MS, GAP_FACTOR * usualMs) },
    };
  };
  return {
    metrics: [...series.keys()],
    chartOf,
    firstMs,
    problem: shownText(fields<"StoredMetrics">(raw)?.problem),
  };
}

/** 0 if there are too few samples. */
function medianDistance(samples: readonly Sample[]): number {
  const distances = samples.slice(1).map(({ atMs }, i) => atMs - (samples[i]?.atMs ?? atMs));
  return distances.length < DISTANCES_MIN
    ? 0
    : (distances.sort((a, b) => a - b)[(distances.length - 1) >> 1] ?? 0);
}
