/** How an edge's statistics change its line: more traffic or connections make it thicker, and a fading edge is paler. */
import { traffic, type EdgeStats } from "../../core/protocol/edges";
import type { LineMode } from "../../core/model/url";

/**
 * The lowest value of each weight from 1 to 4. An edge with a higher weight has a thicker line. Each value is a fixed
 * multiple of the one before. The values are the same for all maps, so a line gets thicker only if its edge has more
 * connections or traffic.
 */
export const WEIGHT_STEPS: Readonly<Record<Exclude<LineMode, "plain">, readonly number[]>> = {
  connections: [1, 10, 100, 1000],
  /** Bytes per second: 64 B, 4 KB, 256 KB, 16 MB. */
  traffic: [2 ** 6, 2 ** 12, 2 ** 18, 2 ** 24],
  /** Requests per second. */
  requests: [1, 10, 100, 1000],
};

/** There are five weights, from 0 to 4. */
export const WEIGHTS = 5;

/** Line width of each weight in pixels at zoom 1. */
const WIDTHS = [1, 2, 3.2, 4.6, 6];

/** The weight of an edge. 0 if the value is unknown or below the first limit. */
export function weightOf(stats: EdgeStats | undefined, lines: LineMode): number {
  if (!stats || lines === "plain") return 0;
  const value =
    lines === "traffic" ? traffic(stats) : lines === "requests" ? (stats.requestRate ?? null) : stats.open;
  if (value === null) return 0;
  let weight = 0;
  while (weight < WEIGHTS - 1 && value >= (WEIGHT_STEPS[lines][weight] ?? Infinity)) weight += 1;
  return weight;
}

/** The width of a line in pixels. Lines get thinner when zoomed out, but not so thin that all weights look the same. */
export function widthOf(weight: number, zoom: number): number {
  return (WIDTHS[weight] ?? 1) * Math.min(1, Math.max(0.8, zoom));
}

/** Everything that decides how an edge is drawn, packed into a number. Edges of one style are drawn together. */
export type EdgeStyle = number;

const ONE_SIDED = 8;
const FADING = 16;
const FAILING = 32;

export const STYLES = 64;

/** From this share of errors, a line is red. Below it, only its figure is. */
const FAILING_PERCENT = 10;

/** The style of an edge without statistics. */
export const PLAIN_STYLE: EdgeStyle = 0;

export function styleOf(stats: EdgeStats | undefined, lines: LineMode): EdgeStyle {
  const marks = (stats?.confirmed === false ? ONE_SIDED : 0) + (stats?.fading ? FADING : 0);
  const failing = (stats?.errorPercent ?? 0) >= FAILING_PERCENT ? FAILING : 0;
  return marks + failing + weightOf(stats, lines);
}

export function weightOfStyle(style: EdgeStyle): number {
  return style % ONE_SIDED;
}

export function isOneSided(style: EdgeStyle): boolean {
  return (style & ONE_SIDED) !== 0;
}

export function isFading(style: EdgeStyle): boolean {
  return (style & FADING) !== 0;
}

export function isFailing(style: EdgeStyle): boolean {
  return (style & FAILING) !== 0;
}
