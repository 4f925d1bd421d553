/** The texts of the charts. */

import { formatAge } from "../../core/format";

const MARKS: Readonly<Record<string, string>> = {
  deployment: "Deployment",
  restart: "Restart",
  problem: "Problem",
};

export const chartStrings = {
  title: (name: string): string => `Charts of ${name}`,
  chartOf: (title: string): string => `Chart of ${title}`,
  summary: (name: string, low: string, high: string): string => `${name}: ${low} to ${high}`,
  back: "Back",
  details: "Details and controls",
  others: "others",
  ofLimit: (limit: string): string => `of ${limit}`,
  peak: (value: string): string => `peak ${value}`,
  steps: (stepMs: number, isOfWorkload: boolean): string =>
    `${isOfWorkload ? "All replicas of its workload. " : ""}Each point is the mean of ${formatAge(stepMs)}. The cursor shows its peak.`,
  mark: (kind: string, time: string, text: string): string =>
    `${MARKS[kind] ?? "Event"} at ${time}${text && ": "}${text}`,
  cursor: "Time cursor",
  latest: "Latest values",
  until: (time: string): string => `Until ${time}.`,
  noValue: "no value",
  loading: "Loading…",
  noSamples: "No samples in this period.",
  nothingOlder: "There are no older samples yet.",
  gone: "This no longer exists.",
  absent: "This did not exist at that time.",
  unreachable: "The host does not respond. The page tries again.",
  noneStored: "The history has no samples of this, so these are the last two minutes.",
} as const;
