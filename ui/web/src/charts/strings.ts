/** The texts of the charts. */

const MARKS: Readonly<Record<string, string>> = {
  deployment: "Deployment",
  restart: "Restart",
  problem: "Problem",
};

export const chartStrings = {
  title: "Charts",
  chartOf: (metric: string, node: string): string => `Chart of ${metric} of ${node}`,
  summary: (name: string, low: string, high: string): string => `${name}: ${low} to ${high}`,
  close: (metric: string, node: string): string => `Close the chart of ${metric} of ${node}`,
  closeAll: "Close all charts",
  details: "Show the details",
  addHint: "Click a metric in the details to add its chart.",
  full: (count: number): string => `${count} charts are the limit. A further one replaces the first.`,
  mark: (kind: string, time: string, text: string): string =>
    `${MARKS[kind] ?? "Event"} at ${time}${text && ": "}${text}`,
  cursor: "Time cursor",
  latest: "Latest values",
  until: (time: string): string => `until ${time}`,
  noValue: "no value",
  unknownNode: "Unknown node",

  loading: "Loading…",
  noSamples: "No samples in this period.",
  gone: "This node no longer exists.",
  absent: "This node did not exist at this time.",
  unreachable: "The peer does not respond. The page tries again.",
  noneStored: "The history has no samples of this node, so these are the last two minutes.",
  notStored: "A group has only the samples of the last two minutes.",
} as const;
