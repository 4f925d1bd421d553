/** The texts of the metric on the map. */

export const metricStrings = {
  fill: "Fill by",
  none: "None",

  legend: "Scale of the metric",
  kinds: { linear: "linear", logarithmic: "logarithmic", share: "share of each host’s maximum" },
  levels: ["Empty", "Half full", "Full"],
  atMost: (value: string): string => `≤ ${value}`,
  highest: "Stacks and cards show their highest value.",
  noValues: "Nothing has a value of the chosen metric.",
} as const;
