/** The texts of the commands and of the palette. */
import { plural } from "../model/format";

export const commandStrings = {
  groups: {
    view: "View",
    topology: "Topology",
    options: "Options",
    search: "Search",
    selection: "Selected node",
    map: "Map",
    metrics: "Metrics",
    panels: "Panels",
    settings: "Settings",
    page: "Page",
  },
  modes: {
    map: "Show the map",
    table: "Show the table",
    resources: "Show the resources",
  },
  toggleMode: "Switch between map and table",
  /** A label of one word, such as "Both", needs the name of its group. */
  option: (group: string, label: string): string => (label.includes(" ") ? label : `${label} (${group})`),
  search: "Search nodes",
  onlyFound: "Hide the nodes that the search does not find",
  clearSearch: "Clear the search",
  details: "Go to the open details",
  hops: (hops: string): string => `Highlight neighbours within ${hops}`,
  nextLines: "Change what the lines show",
  lines: (name: string): string => `Lines: ${name}`,
  grouping: (name: string): string => `Boxes: ${name}`,
  metric: (label: string): string => `Metric: ${label}`,
  resources: { cpu: "CPU", memory: "Memory" },
  previousMetric: "Previous metric",
  nextMetric: "Next metric",
  noMetric: "No metric",
  peers: "Peers of this mesh",
  changes: "Changes",
  tabs: {
    outside: "New destinations",
    missing: "Missing edges",
    ports: "Open ports",
    unused: "Unused containers",
  },
  sources: "Data sources",
  escape: "Close details or panel, clear the search",
  settings: {
    dark: { title: "Dark theme", words: "light mode colours" },
    contrast: { title: "High contrast", words: "theme accessibility" },
    motion: { title: "Reduce motion", words: "animations accessibility" },
    keys: { title: "Single-key shortcuts", words: "keyboard accessibility" },
  },
  showLogin: "Show this token",

  palette: "Commands",
  paletteField: "Command or node",
  palettePlaceholder: "Find a command or a node",
  paletteHints: [
    ["↑ ↓", "choose"],
    ["enter", "run"],
    ["esc", "close"],
  ],
  searchFor: (text: string): string => `Search for “${text}”`,
  chosen: "on",
  results: (shown: number, all: number): string =>
    shown < all ? `The best ${shown} of ${all} results` : plural(all, "result", "results"),
} as const;
