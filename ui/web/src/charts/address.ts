/** The open charts and their period, as the address stores them. */
import { DAY_MS, HOUR_MS } from "../history/times";
import type { NodeCard } from "../model/url";
import { RECENT_MS } from "../panels/sparkline";
import type { Session } from "../session";

/** One metric of one node. */
export interface ChartId extends NodeCard {
  metricId: string;
}

/** Maximum number of open charts. More would be too flat to read. A further chart replaces the oldest. */
export const CHARTS_MAX = 6;

/** The periods to choose from, by their names in the address. `Infinity` is all stored samples. */
export const RANGES: ReadonlyMap<string, number> = new Map([
  ["", RECENT_MS],
  ["1h", HOUR_MS],
  ["1d", DAY_MS],
  ["all", Infinity],
]);

/** Parses `containers~cpu~a,hosts~load1~b`. Invalid and repeated charts are ignored. */
export function parseChartIds(text: string): ChartId[] {
  const charts = [...new Set(text.split(","))].flatMap((one) => {
    const [topologyId, metricId, id, more] = one.split("~").map(unescape);
    const chart = topologyId && metricId && id && more === undefined ? { topologyId, metricId, id } : null;
    return chart && keyOf(chart) === one ? [chart] : [];
  });
  return charts.slice(-CHARTS_MAX);
}

/** The text of a chart in the address. It is unique. */
export function keyOf({ topologyId, metricId, id }: ChartId): string {
  return [topologyId, metricId, id].map(escape).join("~");
}

function escape(id: string): string {
  return id.replace(/[%~,]/g, (char) => `%${char.charCodeAt(0).toString(16)}`);
}

function unescape(text: string): string {
  return text.replace(/%(25|7e|2c)/g, (_, code: string) => String.fromCharCode(parseInt(code, 16)));
}

/** Reads and changes the charts in the address. It has no state of its own. */
export class OpenCharts {
  constructor(
    private readonly session: Pick<Session, "setting" | "hasPast"> & {
      readonly go: Pick<Session["go"], "setSetting">;
    },
  ) {}

  /** The oldest is first. */
  get list(): ChartId[] {
    return parseChartIds(this.session.setting("charts"));
  }

  /** A key of {@link RANGES}. Without a history, only the recent samples exist. */
  get range(): string {
    const range = this.session.setting("range");
    return this.session.hasPast && RANGES.has(range) ? range : "";
  }

  get rangeMs(): number {
    return RANGES.get(this.range) ?? RECENT_MS;
  }

  setRange(range: string): void {
    this.session.go.setSetting("range", range);
  }

  has(chart: ChartId): boolean {
    return this.list.map(keyOf).includes(keyOf(chart));
  }

  toggle(chart: ChartId): void {
    const others = this.list.filter((open) => keyOf(open) !== keyOf(chart));
    this.show(this.has(chart) ? others : [...others, chart]);
  }

  closeAll(): void {
    this.show([]);
  }

  private show(charts: readonly ChartId[]): void {
    this.session.go.setSetting("charts", charts.slice(-CHARTS_MAX).map(keyOf).join(), "push");
  }
}
