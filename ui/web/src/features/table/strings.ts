/** Texts of the table. The page loads them together with the table. */

export const tableStrings = {
  label: (topology: string): string => `Table of ${topology}`,
  problem: "Problem",
  clients: "Clients",
  servers: "Uses",
  open: "Open connections",
  sent: "Sent",
  received: "Received",
  columns: "Columns",
  columnsReset: "Default columns",
  csv: "Download CSV",
  /** What the table leaves out because of the search. */
  count: (shown: string, hidden: number): string =>
    hidden > 0 ? `${shown}, ${hidden} hidden by the search` : shown,
  pinnedHint: "Pinned to the top, because it needs attention. A click on a column sorts all rows together.",
  nothingFound: "Nothing matches the search.",
} as const;
