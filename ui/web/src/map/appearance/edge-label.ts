/** The text at the arrow of an edge. */
import { formatMicros, formatNumber, formatRate } from "../../core/format";
import { traffic, type EdgeStats } from "../../core/protocol/edges";
import { strings } from "../../core/strings";

/** Maximum number of ports in one label. */
const PORTS_MAX = 2;

/** Less traffic, in bytes per second, is usually a keep-alive. */
const TRAFFIC_MIN = 100;

export interface EdgeLabel {
  /** Empty for an idle edge. */
  text: string;
  colour: "muted" | "warn" | "danger";
}

export function portsLabel({ ports = [] }: EdgeStats): EdgeLabel {
  const more = ports.length > PORTS_MAX ? ", …" : "";
  return {
    text: ports.length > 0 ? `:${ports.slice(0, PORTS_MAX).join(", ")}${more}` : "",
    colour: "muted",
  };
}

/** The figure that matters most: errors, a high latency, the rate of requests, or else the traffic. */
export function figureLabel(stats: EdgeStats): EdgeLabel {
  const { requestRate, errorPercent = 0, p95Micros } = stats;
  if (stats.stale) return { text: "", colour: "muted" };
  if (errorPercent >= 1) return { text: strings.edgeErrors(Math.round(errorPercent)), colour: "danger" };
  if (p95Micros) return { text: `p95 ${formatMicros(p95Micros)}`, colour: "warn" };
  if (requestRate)
    return {
      text: strings.edgeRequests(
        formatNumber(requestRate < 1 ? Number(requestRate.toPrecision(1)) : Math.round(requestRate)),
      ),
      colour: "muted",
    };
  const bytes = traffic(stats) ?? 0;
  return { text: bytes >= TRAFFIC_MIN ? formatRate(bytes) : "", colour: "muted" };
}
