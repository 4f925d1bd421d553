/** The texts of the list of problems. */

export const problemStrings = {
  problems: "Problems",
  critical: "Critical:",
  warning: "Warning:",
  ago: (age: string): string => `${age} ago`,
  more: (count: string): string => `+ ${count}`,
  fewer: "Show less",
  since: "Since",
  evidence: "Evidence",
  affected: "Affected",
  whatChanged: "What changed",
  whatChangedHint: "Compare the map with the time before the problem",
} as const;
