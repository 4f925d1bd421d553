/** The texts of the list of problems. */
import { DAY_MS, HOUR_MS } from "../history/times";

export const SILENCE_DURATIONS = [
  ["1 hour", HOUR_MS],
  ["8 hours", 8 * HOUR_MS],
  ["1 day", DAY_MS],
  ["1 week", 7 * DAY_MS],
] as const;

export const problemStrings = {
  problems: "Problems",
  critical: "Critical:",
  warning: "Warning:",
  ago: (age: string): string => `${age} ago`,
  all: "All problems",
  ended: "Past problems",
  noneEnded: "No problem has ended yet.",
  lasted: (start: string, length: string): string => `${start}, for ${length}`,
  more: (count: number): string => `+ ${count} more`,
  details: "Details",
  since: "Since",
  evidence: "Evidence",
  log: (name: string): string => `Log of ${name}`,
  logHidden: "A line of this log probably says why, but it cannot be shown.",
  logTrace: "Stack trace",
  logOpen: "Show in the log",
  suspects: "Suspects",
  affected: "Affected",
  whatChanged: "What changed",
  whatChangedHint: "Compare the map with the time before the problem",
  silence: "Silence",
  silenceHint: (subject: string): string => `Send no notifications about ${subject} for a time`,
  silenceFor: "Silence for",
  cancel: "Cancel",
  endSilence: "End silence",
  silenceSaved: "Saved.",
  silenceFailed: "The peer does not respond.",
  /** A silence without a host covers all hosts. One without an end comes from a label. */
  silenced: (host: string, until: string, person: string): string =>
    `Silenced${host && ` on ${host}`}${until ? ` until ${until}` : " by a label"}${person && ` by ${person}`}`,
} as const;
