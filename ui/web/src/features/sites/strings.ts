/** The texts of the table of sites. */
import { formatAge, formatDuration, plural } from "../../core/format";
import type { Site, SiteDay } from "./sites";

export const siteStrings = {
  columns: {
    site: "Site",
    state: "State",
    days: "Last 30 days",
    day: "Uptime 24 h",
    month: "Uptime 30 d",
    response: "Response",
    certificate: "Certificate",
    workload: "Workload",
  },
  states: {
    down: "Down",
    partial: "Partly down",
    unknown: "Unknown",
    up: "Up",
    "not checked": "Not checked",
    paused: "Paused",
  },
  check: ({ hosts, state, status }: Site): string =>
    `${state === "not checked" ? "Found" : "Checked"} by ${hosts.join(", ") || "no host"}${status ? `, status ${status}` : ""}`,
  days: (days: readonly SiteDay[]): string =>
    `${plural(days.filter(({ downSeconds }) => downSeconds > 0).length, "day", "days")} with a known outage`,
  day: ({ upSeconds, downSeconds }: SiteDay, age: number): string =>
    `${age === 0 ? "Last 24 hours" : `${plural(age, "day", "days")} ago`}: ` +
    (upSeconds + downSeconds === 0
      ? "not checked"
      : `up for ${formatDuration(upSeconds)}, down for ${formatDuration(downSeconds)}`),
  certificate: (leftMs: number): string => (leftMs > 0 ? `${formatAge(leftMs)} left` : "Expired"),
  problems: (count: number): string => plural(count, "problem", "problems"),
  legend: "Each bar is 24 hours. Grey time was not checked, and does not count for the uptime.",
  empty:
    "No sites yet. scope finds them in the labels of proxies, in Ingresses, in certificates and on HTTP ports.",
  checkedBy: ({ hosts }: Site): string => (hosts.length > 0 ? `Checked by ${hosts.join(", ")}.` : ""),
  add: "Add check",
  addHint: "scope calls this URL once a minute. Everybody who sees the map sees it.",
  exists: "This URL has a check already. Edit it in the table.",
  edit: "Edit",
  form: {
    url: "URL",
    urlExample: "https://example.org or tcp://db:5432",
    name: "Name",
    status: "Expected status",
    text: "Expected text",
    maxTime: "Longest response time (ms)",
    optional: "Optional",
    host: "Checked by",
    anyHost: "Chosen by scope",
    path: "Path",
  },
  remove: "Remove",
  removeHint: (url: string): string => `Remove the check of ${url}, with its uptime?`,
  turnOff: "Turn off",
  turnOn: "Turn on",
  setPath: "Set path",
  pathHint:
    "scope sends a GET for this path once a minute, so it must have no effect. Leave it empty for the default.",
  failed: "The current state of the sites cannot be loaded.",
} as const;
