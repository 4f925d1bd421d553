/** The periods of charts, and their names in the address. */
import { DAY_MS, HOUR_MS } from "../../core/times";
import { RECENT_MS } from "./sparkline";

/** Takes the place of a topology for the charts of a site, whose id is its URL. */
export const SITES = "sites";

export interface Range {
  /** Its name in the address. */
  value: string;
  label: string;
  ms: number;
  /** Its name in `api/history/trends`. */
  period?: string;
}

/** The periods to choose from. The first one is the default. */
export type Ranges = readonly [Range, ...Range[]];

export const PAGE_RANGES: Ranges = [
  { value: "1h", label: "Hour", ms: HOUR_MS, period: "hour" },
  { value: "1d", label: "Day", ms: DAY_MS, period: "day" },
  { value: "1w", label: "Week", ms: 7 * DAY_MS, period: "week" },
  { value: "1mo", label: "Month", ms: 31 * DAY_MS, period: "month" },
  { value: "1y", label: "Year", ms: 366 * DAY_MS, period: "year" },
];

/** For the sparklines. Without a history, only the first one exists. */
export const SHORT_RANGES: Ranges = [
  { value: "", label: "2 min", ms: RECENT_MS },
  { value: "1h", label: "1 h", ms: HOUR_MS },
  { value: "1d", label: "1 d", ms: DAY_MS },
  { value: "all", label: "All", ms: Infinity },
];

export function rangeOf(ranges: Ranges, value: string): Range {
  return ranges.find((range) => range.value === value) ?? ranges[0];
}
