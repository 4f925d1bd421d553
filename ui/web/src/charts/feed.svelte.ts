/** Loads the samples of one node for its charts. */
import { loadCharts, STORED_GAP_MS, STORED_INTERVAL_MS, type Charts, type Mark } from "../history/charts";
import { rfc3339 } from "../history/times";
import { hasStoredMetrics } from "../model/collections";
import { sentence } from "../model/format";
import { parseDetail } from "../protocol/node-details";
import type { NodeSummary } from "../protocol/protocol";
import type { NodeCard } from "../model/url";
import { detailUrl, get, optionsAt, poll, type Options } from "../net/api";
import { RECENT_GAP_MS, RECENT_MS, recentSamples } from "../panels/sparkline";
import type { Series } from "./series";
import { chartStrings } from "./strings";

const RECENT_INTERVAL_MS = 2000;

/** Which samples the charts need. */
export interface Request {
  rangeMs: number;
  /** The past moment at which the charts end. Empty for the present. */
  moment: string;
  /** The options of the node's topology. They decide which members a group has. */
  options: Options;
  /** The end of the charts, by the peer's clock. */
  endMs: () => number;
}

export class Feed {
  /** The last known state of the node. It stays when the node is gone. */
  node = $state.raw<NodeSummary | null>(null);
  private stored = $state.raw<Charts | null>(null);
  private gapMs = $state(RECENT_GAP_MS);
  /** Why samples are missing. Empty if there is no known reason. */
  note = $state("");
  isLoaded = $state(false);

  constructor(readonly card: NodeCard) {}

  /** The stored samples, or the recent ones if none are stored. */
  seriesOf(metricId: string): Series {
    const chart = this.stored?.chartOf(metricId);
    if (chart && chart.samples.length > 0) return { samples: chart.samples, gapMs: chart.period.gapMs };
    const metric = this.node?.metrics.find(({ id }) => id === metricId);
    return { samples: metric ? recentSamples(metric) : [], gapMs: this.gapMs };
  }

  /** Only stored samples have marks. */
  get marks(): readonly Mark[] {
    return this.stored?.chartOf("").marks ?? [];
  }

  /** Asks the peer again and again. Returns a function that stops this. */
  watch(request: Request): () => void {
    // The details of the past lack the samples of other hosts.
    const needsStored = request.rangeMs > RECENT_MS || request.moment !== "";
    return poll(needsStored ? STORED_INTERVAL_MS : RECENT_INTERVAL_MS, (signal) =>
      this.load(request, needsStored, signal),
    );
  }

  private async load(request: Request, needsStored: boolean, signal: AbortSignal): Promise<void> {
    const { rangeMs, moment, options } = request;
    const response = await get(detailUrl(document.baseURI, this.card, optionsAt(options, moment)), signal);
    const current = response.type === "ok" ? parseDetail(response.body) : null;
    const node = current ?? this.node;
    // The peer finds a node that is gone only by a time at which it existed.
    const seenMs = current ? undefined : node?.metrics[0]?.samples.at(-1)?.atMs;
    const period = { rangeMs, nowMs: request.endMs(), moment, seenAt: seenMs ? rfc3339(seenMs) : "" };
    const stored =
      needsStored && node && hasStoredMetrics(node) ? await loadCharts(this.card, period, signal) : null;
    if (signal.aborted) return;
    this.node = node;
    this.stored = stored;
    // With stored samples the page asks less often, so the last recent sample can be older.
    this.gapMs = moment === "" && !stored ? RECENT_GAP_MS : STORED_GAP_MS;
    this.isLoaded = true;
    if (response.type === "missing") this.note = moment === "" ? chartStrings.gone : chartStrings.absent;
    else if (!current) this.note = chartStrings.unreachable;
    else if (!hasStoredMetrics(current) && rangeMs > RECENT_MS) this.note = chartStrings.notStored;
    else if (stored?.firstMs === null && stored.problem === "" && moment === "")
      this.note = chartStrings.noneStored;
    else this.note = sentence(stored?.problem ?? "");
  }
}
