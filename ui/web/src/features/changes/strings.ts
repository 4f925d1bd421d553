/** The texts of the panel "Changes". */
import { formatAge, plural, sentence } from "../../core/format";
import type { Change, Connection } from "./responses";
import type { Period, Tab } from "./queries";

const PERIODS: Readonly<Record<Period, string>> = {
  "10m": "10 minutes",
  "1h": "hour",
  "1d": "24 hours",
  "7d": "7 days",
  "30d": "30 days",
};

const last = (period: Period): string => `the last ${PERIODS[period]}`;
const because = (reason: string): string => (reason === "" ? "" : ` ${sentence(reason)}`);

export const changeStrings = {
  tabsLabel: "Queries",
  tabs: {
    changes: "What changed",
    outside: "New destinations",
  } satisfies Record<Tab, string>,
  periodLabel: "Period",
  periods: {
    "10m": "10 min",
    "1h": "1 h",
    "1d": "24 h",
    "7d": "7 d",
    "30d": "30 d",
  } satisfies Record<Period, string>,

  loading: "Asking all hosts…",
  failed: (reason: string, hasRows: boolean): string =>
    `The host did not respond to the query.${because(reason)}${hasRows ? " This is its last response." : ""}`,
  retry: "Ask again",
  silent: (hosts: readonly string[], reason: string): string =>
    `${hosts.join(", ")} did not respond, so ${hosts.length === 1 ? "its" : "their"} rows are missing.${because(reason)}`,
  incomplete: (hosts: readonly string[], reason: string): string =>
    `The history of ${hosts.join(", ")} is incomplete.${because(reason)}`,
  omitted: (rows: number): string =>
    `${plural(rows, "more row", "more rows")} did not fit into the response.`,
  shortHistory: (sinceMs: number, nowMs: number, hosts: number, period: Period): string =>
    `The history${hosts > 1 ? " of at least one host" : ""} began only ${ago(sinceMs, nowMs)}, so it does not cover ${last(period)}.`,
  inPast: "The map shows the past. This list is about the present.",
  more: (rows: number): string => `Show more (${plural(rows, "row", "rows")} left)`,
  showThen: "Map then",
  showThenLabel: (time: string): string => `Map then, at ${time}`,
  ago,
  clock,

  columns: {
    time: "Time",
    change: "Change",
    subject: "What",
    detail: "Details",
    host: "Host",
    past: "Past",
    caller: "From",
    destination: "Destination",
    address: "Address",
    process: "Process",
    firstSeen: "First seen",
  },

  changesSummary: (rows: number, period: Period): string =>
    `${plural(rows, "change", "changes")} in ${last(period)}`,
  changesEmpty: (period: Period): string => `No change was seen in ${last(period)}`,
  differences: "Most different from the time before",
  changesHelp:
    "Each host records when containers are created, replaced, updated, stopped or unhealthy, when it loses another host, when ports open or close, and when two programs connect for the first time. An image is unused when its last container was removed. In a terminal: `scope changes --since 1h`",
  kinds: {
    "container-created": "Created",
    "container-replaced": "Replaced",
    "container-restarted": "Restarted",
    "container-stopped": "Stopped",
    "container-gone": "Removed",
    "container-oom-kill": "Out of memory",
    "container-unhealthy": "Unhealthy",
    "container-healthy": "Healthy",
    "container-updated": "Updated",
    "configuration-edited": "Edited",
    "object-changed": "Kubernetes",
    "traffic-changed": "Traffic",
    "host-changed": "Host",
    "host-lost": "Host lost",
    "host-back": "Host back",
    "image-new": "New image",
    "image-gone": "Image unused",
    "port-opened": "Port opened",
    "port-closed": "Port closed",
    "connection-new": "New connection",
  } as Readonly<Record<string, string>>,
  otherKind: "Changed",
  detail: ({ connection, detail }: Change): string =>
    [connection && port(connection), connection?.program, detail].filter(Boolean).join(" · "),
  recent: "Recent changes",
  recentPeriod: (period: Period): string => `in ${last(period)}`,
  recentAll: "Show all changes",

  outsideSummary: (rows: number, period: Period): string =>
    `${plural(rows, "new destination", "new destinations")} outside the cluster in ${last(period)}`,
  outsideEmpty: (period: Period): string => `No new destination was seen in ${last(period)}`,
  outsideHelp:
    "If a container or a program connects to something outside the cluster for the first time, it appears here with the DNS name and the process. In a terminal: `scope changes --new-outside`",
  destination: (connection: Connection): string => {
    const { label } = connection.server;
    if (connection.port === 0) return `${label}, ${port(connection)}`;
    return (label.includes(":") ? `[${label}]` : label) + port(connection);
  },
  edge: ({ client, server }: Connection): string => `${client.label} → ${server.label}`,
} as const;

/** `:443` or `:53/udp`. The history joins very many ports to port 0. */
function port({ port, protocol }: Connection): string {
  if (protocol === "unix") return "Unix socket";
  return (port === 0 ? "many ports" : `:${port}`) + (protocol === "tcp" ? "" : `/${protocol}`);
}

/** `5 min ago`. */
function ago(atMs: number, nowMs: number): string {
  return nowMs - atMs < 2000 ? "just now" : `${formatAge(nowMs - atMs)} ago`;
}

let day: Intl.DateTimeFormat | undefined;

/** The time in the browser's time zone: `14:03:20`, or `Dec 21, 14:03` on another day. */
function clock(atMs: number, nowMs: number): string {
  const at = new Date(atMs);
  const time = at.toTimeString().slice(0, 8);
  if (at.toDateString() === new Date(nowMs).toDateString()) return time;
  day ??= new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
  return `${day.format(at)}, ${time.slice(0, 5)}`;
}
