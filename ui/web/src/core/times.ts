/** Writes and reads times for people, in the time zone of the browser. All times are by the peer's clock. */
import { plural } from "./format";

export const SECOND_MS = 1000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");

/** From the largest to the smallest. */
const UNITS = [
  { ms: DAY_MS, name: "day", short: "d" },
  { ms: HOUR_MS, name: "hour", short: "h" },
  { ms: MINUTE_MS, name: "minute", short: "min" },
  { ms: SECOND_MS, name: "second", short: "s" },
] as const;

/** The form of a time in addresses. Milliseconds are omitted if they are 0. */
export function rfc3339(atMs: number): string {
  return new Date(atMs).toISOString().replace(".000", "");
}

/** `14:03:20`. */
export function formatClock(atMs: number): string {
  const date = new Date(atMs);
  const parts = [date.getHours(), date.getMinutes(), date.getSeconds()];
  return parts.map((part) => String(part).padStart(2, "0")).join(":");
}

/** `Dec 24`. */
export function formatDay(atMs: number): string {
  const date = new Date(atMs);
  return `${MONTHS[date.getMonth()] ?? ""} ${date.getDate()}`;
}

/** `Dec 24, 2025, 14:03:20`. */
function formatFullDate(atMs: number): string {
  return [formatDay(atMs), new Date(atMs).getFullYear(), formatClock(atMs)].join(", ");
}

/** `14:03:20` on the day of `nowMs`, `Dec 24, 14:03:20` in its year, and otherwise `Dec 24, 2025, 14:03:20`. */
export function formatMoment(atMs: number, nowMs: number): string {
  const [date, now] = [new Date(atMs), new Date(nowMs)];
  if (date.toDateString() === now.toDateString()) return formatClock(atMs);
  if (date.getFullYear() === now.getFullYear()) return `${formatDay(atMs)}, ${formatClock(atMs)}`;
  return formatFullDate(atMs);
}

/** `12 minutes ago`. The page's clock ticks only every few seconds, so the last ten seconds are `just now`. */
export function formatTimeAgo(atMs: number, nowMs: number): string {
  const ageMs = nowMs - atMs;
  const unit = UNITS.find(({ ms }) => ageMs >= ms);
  if (!unit || ageMs < 10 * SECOND_MS) return "just now";
  return `${plural(Math.floor(ageMs / unit.ms), unit.name, `${unit.name}s`)} ago`;
}

/** A round length of time: `15 min`, `6 h`, `7 d`. */
export function formatLength(lengthMs: number): string {
  const unit = UNITS.find(({ ms }) => lengthMs % ms === 0) ?? UNITS[3];
  return `${Math.round(lengthMs / unit.ms)} ${unit.short}`;
}

/**
 * Reads a time that a person has typed: `10m` or `2 hours ago`, `14:03`, `2026-12-24 14:03:20`, or RFC 3339. A time of day is the last
 * such time up to `nowMs`. Returns `null` for other texts.
 */
export function parseTypedTime(typed: string, nowMs: number): number | null {
  const text = typed.trim();
  const atMs = parseAgo(text, nowMs) ?? parseTimeOfDay(text, nowMs) ?? parseDate(text);
  return atMs > 0 ? atMs : null;
}

function parseAgo(text: string, nowMs: number): number | null {
  const [, count, word = ""] = /^-?(\d+(?:\.\d+)?) *([a-z]+)(?: ago)?$/.exec(text.toLowerCase()) ?? [];
  const unit = UNITS.find(({ name }) => `${name}s`.startsWith(word));
  return count === undefined || !unit ? null : nowMs - Number(count) * unit.ms;
}

function parseTimeOfDay(text: string, nowMs: number): number | null {
  const match = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text);
  if (!match) return null;
  const [hours, minutes, now] = [Number(match[1]), Number(match[2]), new Date(nowMs)];
  const onDay = (day: number): number =>
    new Date(now.getFullYear(), now.getMonth(), day, hours, minutes, Number(match[3] ?? 0)).getTime();
  // When summer time ends, an hour occurs twice. When it begins, an hour does not occur.
  const times = [0, 1, 2]
    .map((days) => onDay(now.getDate() - days))
    .flatMap((atMs) => [atMs + HOUR_MS, atMs]);
  return times.find((atMs) => atMs <= nowMs && new Date(atMs).getHours() === hours) ?? null;
}

/** `NaN` if the text is no date. Browsers accept nearly any text with a number, so the form is checked first. */
function parseDate(text: string): number {
  const [, day, time = "00:00"] =
    /^(\d{4}-\d\d-\d\d)(?:[ T]+(\d\d:\d\d\S*))?$/.exec(text.toUpperCase()) ?? [];
  return day === undefined ? NaN : Date.parse(`${day}T${time}`);
}
