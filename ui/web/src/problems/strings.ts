/** The texts about problems. */
import { DAY_MS, formatMoment, HOUR_MS } from "../history/times";
import { formatAge, formatDuration, plural } from "../model/format";
import type { Problem } from "./problems";

export const SILENCE_DURATIONS = [
  ["1 hour", HOUR_MS],
  ["8 hours", 8 * HOUR_MS],
  ["1 day", DAY_MS],
  ["1 week", 7 * DAY_MS],
] as const;

export const problemStrings = {
  problems: "Problems",
  severity: ({ isCritical }: Problem): string => (isCritical ? "Critical" : "Warning"),
  when: ({ sinceMs, untilMs }: Problem, nowMs: number): string =>
    untilMs === null
      ? `For ${formatAge(nowMs - sinceMs)}`
      : `Began ${formatMoment(sinceMs, nowMs)}, and lasted ${formatAge(untilMs - sinceMs)}`,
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
  probableCause: "probable cause",
  atMost: "at its peak",
  atMostBefore: "at most, before the problem",
  timeline: "Timeline",
  firstSymptom: "The first symptom appears",
  notified: "A notification is sent",
  repaired: "The problem ends",
  noChanges: "scope has seen no deployment and no new settings on this path in the day before.",
  distance: (ms: number): string =>
    Math.abs(ms) < 1000 ? "at the same time" : `${formatAge(Math.abs(ms))} ${ms > 0 ? "after" : "before"}`,
  charts: "Around its beginning",
  showOnMap: "Show on the map",
  copy: "Copy as Markdown",
  copied: "Copied the problem as Markdown.",
  notCopied: "The browser does not allow copying.",
  more: (count: number): string => `+ ${count} more`,
  details: "Details",
  evidence: "Evidence",
  log: (name: string): string => `Log of ${name}`,
  logHidden: "A line of this log probably says why, but it cannot be shown.",
  logTrace: "Stack trace",
  logOpen: "Show in the log",
  suspects: "Other suspects",
  affected: "Affected",
  whatChanged: "What changed",
  compare: "Compare the map with the time before",
  silence: "Silence",
  silenceHint: (subject: string): string => `Send no notifications about ${subject} for a time`,
  silenceNeedsRole:
    "This needs the role lifecycle. Open a link from `sudo scope login` on this host, or from `scope login --key operator.key` for all hosts.",
  silenceFor: "Silence for",
  cancel: "Cancel",
  endSilence: "End silence",
  silenceSaved: "Saved.",
  silenceFailed: "The host does not respond.",
  /** A silence without a host covers all hosts. One without an end comes from a label. */
  silenced: (host: string, until: string, person: string): string =>
    `Silenced${host && ` on ${host}`}${until ? ` until ${until}` : " by a label"}${person && ` by ${person}`}`,
} as const;
