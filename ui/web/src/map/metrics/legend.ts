/** Explains the scale of a metric in words. */
import { formatMetric, formatPercent } from "../../core/format";
import { valueAt, type Fill } from "./scale";
import { metricStrings } from "./strings";

/** The value that fills a node up to `level`. */
export function textAt(level: number, { scale, format }: Fill): string {
  if (scale.kind === "share") return formatPercent(100 * level);
  const text = formatMetric(format, valueAt(level, scale));
  return level === 0 && scale.empty > 0 ? metricStrings.atMost(text) : text;
}

/** The entries of the legend in a saved picture. */
export function legendOf(fill: Fill): string[] {
  return [
    `${fill.label}, ${metricStrings.kinds[fill.scale.kind]}`,
    ...metricStrings.levels.map((name, i) => `${name}: ${textAt(i / 2, fill)}`),
  ];
}
