/** The texts of the metric on the map. */

export const metricStrings = {
  chooser: "Fill nodes by",
  short: "Fill",
  none: "None",
  absent: "No values",
  hint: "Point to preview, click to keep.",

  legend: "Scale of the metric",
  preview: "preview",
  kinds: { linear: "linear", logarithmic: "logarithmic", share: "share of each host’s maximum" },
  levels: ["Empty", "Half full", "Full"],
  atMost: (value: string): string => `≤ ${value}`,
  highest: "Stacks and closed boxes show their highest value.",
  noValues: "No node has a value of the chosen metric.",
} as const;
