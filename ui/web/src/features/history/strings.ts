/** The texts of the time strip and of the past. */
import { formatBytes, plural } from "../../core/format";
import { formatLength, MINUTE_MS } from "../../core/times";

/** Maximum number of unknown hosts that are named. */
const NAMES_MAX = 5;

export const historyStrings = {
  history: "History",
  historyHint: "Look at the past (h)",
  toggle: "Open or fold the history",
  live: "Live",
  backToLive: "Back to live",
  backToLiveHint: "Back to live (shift+l)",

  markers: { at: "Time", compare: "Time to compare with" },
  steps: { earlier: "Previous change", later: "Next change" },
  ends: { earlier: "No earlier change", later: "No later change" },
  goTo: "Go to a time",
  goToPlaceholder: "Go to 14:03 or 10m",
  goToInvalid: "Type a time such as 14:03, 2026-12-24 14:03:20 or 10m.",
  goToFuture: "This time is after the end of the history.",
  compare: "Compare",
  compareHint: "Compare two moments on one map",

  range: "Period of the strip",
  rangeName: (rangeMs: number): string => (rangeMs === Infinity ? "All" : formatLength(rangeMs)),
  barsMean: (stepMs: number): string =>
    `Changes per ${stepMs === MINUTE_MS ? "minute" : formatLength(stepMs)}`,
  changes: (changes: number): string => (changes === 0 ? "no change" : plural(changes, "change", "changes")),
  gap: "not recorded",
  reach: (from: string): string => `History since ${from}`,
  size: (bytes: number, bytesMax: number): string => `${formatBytes(bytes)} of ${formatBytes(bytesMax)}`,
  problem: "The history has a problem",

  failedTitle: "This moment cannot be shown",
  noResponse: "The host does not respond. The page tries again.",
  noTopology: "This host does not know this view.",
  unrecordedTitle: "This moment is not recorded",
  unrecordedText:
    "This host did not run scope at this time, or its history does not reach back so far. Another host may have recorded it.",
  notComparable: (moment: string): string => `${moment} is not recorded, so there is nothing to compare.`,
  unknownHosts: (names: readonly string[], isCompared: boolean): string => {
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : "";
    const when = isCompared ? "one of the moments, so not compared" : "this moment";
    return `Unknown at ${when}: ${names.slice(0, NAMES_MAX).join(", ")}${more}`;
  },

  differences: "Differences",
  marks: { new: "new", gone: "gone", changed: "changed" },
  noDifferences: "Nothing differs between these moments.",
  moreDifferences: (more: number): string => `${more} more are marked on the map.`,
  connection: "connection",
  replaced: "Replaced",
  restarted: "Restarted",
  fellSilent: "Fell silent",
  reportsAgain: "Reports again",
  name: "Name",
  image: "Image",
  members: "Members",
  property: (label: string, from: string, to: string): string =>
    `${label}: ${from || "none"} → ${to || "none"}`,

  chartRange: "Period of the charts",
  chartsSince: (from: string): string => `since ${from}`,
  chartsEmpty: "No stored metrics",
  chartsFailed: "The stored metrics cannot be loaded.",
} as const;
