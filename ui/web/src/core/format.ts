/** Formats numbers, sizes, durations and times for people. */

const LOCALE = "en";
const KIB = 1024;
const BYTE_UNITS = ["B", "KB", "MB", "GB", "TB", "PB"] as const;

/** These are created at their first use. The first format of a page takes tens of milliseconds, which would delay the map. */
let date: Intl.DateTimeFormat | undefined;
let logTime: Intl.DateTimeFormat | undefined;

/** Formats a number without decimals: 1,234. */
function formatInteger(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a number. It has at most two decimals below 10, at most one below 100, and none above: 0.12, 1.23, 12.3, 123. */
export function formatNumber(value: number): string {
  const magnitude = Math.abs(value);
  if (magnitude >= 100 || Number.isInteger(value)) return formatInteger(value);
  return trimZeros(value.toFixed(magnitude >= 10 ? 1 : 2));
}

/** Formats a number of bytes. 1 KB is 1024 bytes. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (Math.abs(value) >= KIB && unit < BYTE_UNITS.length - 1) {
    value /= KIB;
    unit += 1;
  }
  return `${formatNumber(value)} ${BYTE_UNITS[unit] ?? "B"}`;
}

/** Formats a number of bytes per second. */
export function formatRate(bytesPerSecond: number): string {
  return `${formatBytes(bytesPerSecond)}/s`;
}

export function formatMicros(micros: number): string {
  return `${formatNumber(micros / 1000)} ms`;
}

/** Decimals matter only near 0 and near 100. */
export function formatPercent(value: number): string {
  const isExtreme = Math.abs(value) < 0.1 || (value > 99 && value < 100);
  return `${trimZeros(value.toFixed(isExtreme ? 2 : Math.abs(value) < 10 ? 1 : 0))} %`;
}

/** Formats a duration in its two largest units that are not zero: `3d 4h`, `2m 5s`. A duration below one second is `0s`. */
export function formatDuration(seconds: number): string {
  let rest = Math.max(0, Math.floor(seconds));
  const parts: string[] = [];
  for (const [unit, length] of [
    ["d", 86_400],
    ["h", 3600],
    ["m", 60],
    ["s", 1],
  ] as const) {
    const count = Math.floor(rest / length);
    rest -= count * length;
    if (count > 0) parts.push(`${count}${unit}`);
    else if (parts.length > 0) break;
  }
  return parts.slice(0, 2).join(" ") || "0s";
}

/**
 * Formats an age in its largest unit: `12 s`, `3 min`, `5 h`, `2 d`. Minutes are `min`, because `m` could mean megabytes.
 */
export function formatAge(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 86_400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

/** Formats a time with its date, in the time zone of the browser. */
export function formatDate(atMs: number): string {
  date ??= new Intl.DateTimeFormat(LOCALE, { dateStyle: "medium", timeStyle: "medium" });
  return date.format(atMs);
}

/** Formats the time of a log line, in the time zone of the browser: `Dec 21, 10:00:00.123`. Empty if it is no time. */
export function formatLogTime(time: string): string {
  const atMs = Date.parse(time);
  logTime ??= new Intl.DateTimeFormat(LOCALE, {
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    fractionalSecondDigits: 3,
    hourCycle: "h23",
  });
  return Number.isFinite(atMs) ? logTime.format(atMs) : "";
}

/** Writes a message of a peer as a sentence: with a capital letter and a full stop. An empty message stays empty. */
export function sentence(message: string): string {
  const text = visible(message.trim());
  return text.charAt(0).toUpperCase() + text.slice(1) + (/[^.!?]$/.test(text) ? "." : "");
}

/** Formats the time since `atMs`: `5m ago`. Clocks differ, so `atMs` can be in the future. Then the result is `just now`. */
export function formatAgo(atMs: number, nowMs: number): string {
  const seconds = Math.max(0, Math.round((nowMs - atMs) / 1000));
  return seconds < 2 ? "just now" : `${formatDuration(seconds).split(" ")[0] ?? ""} ago`;
}

/** Formats the value of a metric. `format` comes from the peer. */
export function formatMetric(format: string, value: number): string {
  switch (format) {
    case "percent":
      return formatPercent(value);
    case "filesize":
      return formatBytes(value);
    case "rate":
      return formatRate(value);
    case "latency":
      return formatMicros(value * 1e6);
    case "celsius":
      return `${formatInteger(value)} °C`;
    case "integer":
      return formatInteger(value);
    case "duration":
      return formatDuration(value);
    default:
      return formatNumber(value);
  }
}

/** Formats the value of a metric so that it fits into a node: `4%`, `12M`, `1.5M/s`. */
export function formatMetricShort(format: string, value: number): string {
  if (format === "percent")
    return `${Math.abs(value) < 10 ? trimZeros(value.toFixed(1)) : Math.round(value)}%`;
  if (format === "filesize") return shortBytes(value);
  if (format === "latency") return formatMicros(value * 1e6).replace(" ", "");
  return format === "rate" ? `${shortBytes(value)}/s` : formatNumber(value);
}

/** `512B`, `1.5M`, `12M`. */
function shortBytes(bytes: number): string {
  const [digits = "", unit = ""] = formatBytes(Math.round(bytes)).replace(",", "").split(" ");
  const value = Number(digits);
  return `${value < 10 ? trimZeros(value.toFixed(1)) : Math.round(value)}${unit.charAt(0)}`;
}

export interface Formatted {
  text: string;
  /** The exact value, for a tooltip. `text` can be rounded or relative. */
  title: string;
}

/**
 * Formats a value. `dataType` is the type that the peer declares. `nowMs` is needed for times, which are shown as ages. A
 * value that cannot be parsed is returned unchanged.
 */
export function formatValue(dataType: string, value: string, nowMs: number): Formatted {
  const number = Number(value);
  switch (dataType) {
    case "datetime": {
      const atMs = Date.parse(value);
      return Number.isFinite(atMs)
        ? { text: formatAgo(atMs, nowMs), title: formatDate(atMs) }
        : { text: value, title: value };
    }
    case "duration":
      return isNumber(value)
        ? { text: formatDuration(number), title: `${value} s` }
        : { text: value, title: value };
    case "filesize":
      return isNumber(value)
        ? { text: formatBytes(number), title: `${value} B` }
        : { text: value, title: value };
    case "percent":
      return isNumber(value) ? { text: formatPercent(number), title: value } : { text: value, title: value };
    default:
      return { text: value, title: value };
  }
}

/** Control characters, line separators and marks that change the direction of the text around them. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/**
 * Makes invisible characters visible: a mark that reverses the text becomes `\u202e`. Use this for names and for the output of
 * other programs.
 */
export function visible(text: string): string {
  return text.replace(INVISIBLE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Cuts `text` to `max` characters, with an ellipsis at the end. 0 means no limit. */
export function truncate(text: string, max: number): string {
  return max > 0 && text.length > max ? `${text.slice(0, Math.max(1, max - 1))}…` : text;
}

/** A number with its noun: `1 node`, `2 nodes`. */
export function plural(value: number, one: string, many: string): string {
  return `${formatInteger(value)} ${value === 1 ? one : many}`;
}

function isNumber(value: string): boolean {
  return value.trim() !== "" && Number.isFinite(Number(value));
}

function trimZeros(decimal: string): string {
  return decimal.includes(".") ? decimal.replace(/\.?0+$/, "") : decimal;
}
