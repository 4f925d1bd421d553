/** The texts about problems. */
import { formatMoment } from "../../core/times";
import { formatAge, formatDuration, plural } from "../../core/format";
import type { Problem, Silence } from "../../core/protocol/problems";

export const problemStrings = {
  problems: "Problems",
  severity: ({ isCritical }: Problem): string => (isCritical ? "Critical" : "Warning"),
  when: ({ sinceMs, untilMs, endNote }: Problem, nowMs: number): string => {
    if (untilMs === null) return `For ${formatAge(nowMs - sinceMs)}`;
    const period = `Began ${formatMoment(sinceMs, nowMs)}, and lasted ${formatAge(untilMs - sinceMs)}`;
    return endNote === "" ? period : `${period}. ${endNote}`;
  },
  all: "All problems",
  close: "Back to the map",
  open: "Open",
  silencedTitle: "Silenced",
  past: "Past problems",
  ended: "Ended",
  health: "Health",
  noneOn: (hosts: number): string => `scope sees no problem on ${plural(hosts, "host", "hosts")}.`,
  openSubject: (name: string): string => `Open ${name}`,
  period: (since: string, lastedMs: number | null): string =>
    `It began at ${since}, and ${lastedMs === null ? "has not ended" : `lasted ${formatDuration(lastedMs / 1000)}`}.`,
  allWell: "All is well",
  wellSince: (moment: string): string => `scope has seen no problem since ${moment}.`,
  noneEnded: "No problem has ended yet.",
  loading: "Loading…",
  unknown: "This host does not know that problem. It is too old, or scope did not run at that time.",
  path: "From the cause to its users",
  cause: "cause",
  suspect: "suspect",
  atMost: "at its peak",
  atMostBefore: "at most, before the problem",
  timeline: "Timeline",
  firstSymptom: "The first symptom appears",
  notified: "A notification is sent",
  end: (note: string): string => note || "The problem ends",
  noDifferences: "No other difference is known.",
  distance: (ms: number): string =>
    Math.abs(ms) < 1000 ? "at the same time" : `${formatAge(Math.abs(ms))} ${ms > 0 ? "after" : "before"}`,
  charts: "Around its beginning",
  showOnMap: "Show on the map",
  copy: "Copy as Markdown",
  copied: "Copied the problem as Markdown.",
  notCopied: "The browser does not allow copying.",
  more: (count: number): string => `+ ${count} more`,
  details: "Details",
  differences: "What is different",
  logHidden: "The message cannot be shown.",
  logTrace: "Stack trace",
  logOpen: "Show in the log",
  suspects: "Suspects",
  affected: "Affected",
  newErrors: "New errors in logs",
  noOutage: "No outage seen",
  compare: "Compare the map with the time before",
  unknowns: "What scope cannot see",
  notAllKnown: "scope cannot see everything",
  unknownCount: (count: number): string => plural(count, "unknown", "unknowns"),
  silences: "Silences and maintenance",
  /** For example `1 silence, maintenance planned`. */
  silenceCount: (silences: readonly Silence[], nowMs: number): string => {
    const planned = silences.filter(({ kind, fromMs }) => kind === "maintenance" && fromMs > nowMs).length;
    const active = silences.length - planned;
    if (active === 0) return "Maintenance planned";
    return plural(active, "silence", "silences") + (planned > 0 ? ", maintenance planned" : "");
  },
} as const;
