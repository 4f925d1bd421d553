/** The texts of the honeycomb. */
import { plural } from "../model/format";

export const combStrings = {
  label: "Honeycomb",
  cells: (title: string): string =>
    `${title}. The arrow keys move, Page Up and Page Down go to another group, and Enter opens the details.`,
  colourBy: "Colour",
  state: "State",
  states: {
    running: "Running",
    danger: "In trouble",
    warn: "Warning",
    stopped: "Not running",
    silent: "Host is silent",
  },
  noValue: "No value",
  legend: "Legend",
  below: (limit: string): string => `below ${limit}`,
  from: (limit: string): string => `${limit} or more`,
  between: (low: string, high: string): string => `${low} to ${high}`,
  tidy: "Tidy up",
  tidyHint: "Close the gaps, and fit the colours to the current values",
  groupCount: (count: number): string => plural(count, "group", "groups"),
  loading: "Loading…",
} as const;
