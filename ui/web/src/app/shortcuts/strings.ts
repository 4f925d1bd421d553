/** The texts of the commands. */

export const commandStrings = {
  modes: {
    map: "Show the map",
    table: "Show the table",
    resources: "Show the resources",
  },
  toggleMode: "Switch between map and table",
  search: "Search the map",
  details: "Go to the open details",
  nextLines: "Change what the lines show",
  previousMetric: "Previous metric",
  nextMetric: "Next metric",
  noMetric: "No metric",
  peers: "Hosts that run scope",
  changes: "Changes",
  escape: "Close details or panel, clear the search",
} as const;
