/**
 * Loads the samples for a page of charts, from the first source that has some: the trends of a year, the recording of the map, or the
 * last two minutes. Processes, past moments and lost hosts have no trends, and groups are not recorded.
 */
import { loadCharts, parseMark, STORED_GAP_MS, type Mark } from "../charts/stored-metrics";
import { HOUR_MS, rfc3339 } from "../../core/times";
import { hasStoredMetrics } from "../../core/model/collections";
import { sentence } from "../../core/format";
import type { NodeCard } from "../../core/model/url";
import { detailUrl, get, optionsAt, pathUrl, poll, type Options } from "../../core/net/api";
import { RECENT_MS, recentSamples } from "../charts/sparkline";
import { parseDetail, type NodeDetail } from "../../core/protocol/node-details";
import { fields, list, number, shownText, timestamp, withId, type Fields } from "../../core/protocol/parse";
import { PAGE_RANGES, SITES, type Range } from "../charts/address";
import type { Line } from "./layout";
import { firstSampleMs } from "../charts/series";
import { chartStrings } from "../charts/strings";

/** For periods of up to an hour, and for longer ones. */
const INTERVAL_MS = { short: 5000, long: 60_000 };

/** Which samples the charts need. */
export interface Request {
  range: Range;
  /** The past moment at which the charts end. Empty for the present. */
  moment: string;
  /** The options of the node's topology. They decide which members a group has. */
  options: Options;
  /** The end of the charts, by the peer's clock. */
  endMs: () => number;
}

interface Samples {
  lines: Line[];
  gapMs: number;
  marks: readonly Mark[];
  /** What the samples are, or why some are missing. Can be empty. */
  note: string;
}

export class Feed {
  /** The last known state of the node. It stays when the node is gone. */
  node = $state.raw<NodeDetail | null>(null);
  /** `null` until the peer has responded. */
  samples = $state.raw<Samples | null>(null);
  /** Why the node has no current state. Empty if it has one. */
  absence = $state("");

  constructor(private readonly card: NodeCard) {}

  /** Asks the peer again and again. Returns a function that stops this. */
  watch(request: Request): () => void {
    return poll(INTERVAL_MS[request.range.ms > HOUR_MS ? "long" : "short"], async (signal) => {
      const [trend] = await Promise.all([this.trend(request, signal), this.loadNode(request, signal)]);
      const best = trend?.lines.length ? trend : ((await this.stored(request, signal)) ?? this.recent());
      if (!signal.aborted) this.samples = { ...best, note: trend?.note || best.note };
    });
  }

  private async loadNode({ options, moment }: Request, signal: AbortSignal): Promise<void> {
    if (this.card.topologyId === SITES) return;
    const response = await get(detailUrl(document.baseURI, this.card, optionsAt(options, moment)), signal);
    if (signal.aborted) return;
    if (response.type === "ok") this.node = parseDetail(response.body);
    if (response.type === "missing") this.absence = moment === "" ? chartStrings.gone : chartStrings.absent;
    else this.absence = response.type === "ok" ? "" : chartStrings.unreachable;
  }

  private async trend({ range, moment, endMs }: Request, signal: AbortSignal): Promise<Samples | null> {
    const { topologyId, id } = this.card;
    // A container has the trends of its workload. For the last hour, its own samples say more.
    const isOfWorkload = topologyId === "containers" && range.ms > HOUR_MS;
    const hasTrend = isOfWorkload || ["hosts", "workloads", SITES].includes(topologyId);
    if (!hasTrend || !range.period || moment !== "") return null;
    let best: Samples | null = null;
    // A year of a new host would be one point, so the shortest period that has all samples is used.
    for (const { period = "", ms } of PAGE_RANGES.filter(({ ms }) => ms <= range.ms).reverse()) {
      if (best && firstSampleMs(best.lines) - best.gapMs < endMs() - ms) break;
      const response = await get(pathUrl(document.baseURI, "api/history/trends", { of: id, period }), signal);
      const trend = response.type === "ok" ? parseTrend(response.body, isOfWorkload, endMs()) : null;
      if (!trend?.lines.length) return best ?? trend;
      best = ms === range.ms ? trend : { ...trend, note: `${chartStrings.nothingOlder} ${trend.note}` };
    }
    return best;
  }

  private async stored({ range, moment, endMs }: Request, signal: AbortSignal): Promise<Samples | null> {
    const { node } = this;
    if (!node || !hasStoredMetrics(node) || range.ms <= RECENT_MS) return null;
    // The peer finds a node that is gone only by a time at which it existed.
    const seenMs = this.absence === "" ? undefined : node.metrics[0]?.samples.at(-1)?.atMs;
    const period = { rangeMs: range.ms, nowMs: endMs(), moment, seenAt: seenMs ? rfc3339(seenMs) : "" };
    const { metrics, chartOf, problem } = await loadCharts(this.card, period, signal);
    const lines = metrics.map((metric) => ({ metric, object: "", samples: chartOf(metric).samples }));
    const first = chartOf(metrics[0] ?? "");
    return first.samples.length > 1
      ? { lines, gapMs: first.period.gapMs, marks: first.marks, note: sentence(problem) }
      : null;
  }

  private recent(): Samples {
    const lines = (this.node?.metrics ?? []).map((metric) => ({
      metric: metric.id,
      object: "",
      samples: recentSamples(metric),
    }));
    return { lines, gapMs: STORED_GAP_MS, marks: [], note: lines.length > 0 ? chartStrings.noneStored : "" };
  }
}

function parseTrend(raw: unknown, isOfWorkload: boolean, endMs: number): Samples {
  const trend = fields<"Trend">(raw);
  const fromMs = timestamp(trend?.from) ?? 0;
  const stepMs = 1000 * number(trend?.stepSeconds);
  /** A point stands in the middle of its step. The last step is not over yet. */
  const timeOf = (i: number): number => {
    const startMs = fromMs + i * stepMs;
    return Math.max(startMs, Math.min(startMs + stepMs / 2, endMs));
  };
  const parseLine = withId("metric", (line: Fields<"TrendLine">, metric): Line => {
    const points = list(line.points, (point) => list(point, (figure) => number(figure)));
    const samples = points.flatMap(([value, peak = 0], i) =>
      value === undefined ? [] : { atMs: timeOf(i), value, peak },
    );
    return { metric, object: shownText(line.object), samples };
  });
  const lines = list(trend?.lines, parseLine);
  const note =
    sentence(shownText(trend?.problem)) || (lines.length > 0 ? chartStrings.steps(stepMs, isOfWorkload) : "");
  return { lines, gapMs: 1.9 * stepMs, marks: list(trend?.marks, parseMark), note };
}
