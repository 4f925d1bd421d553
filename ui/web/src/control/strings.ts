/** The texts of logs, terminals and other panes. They are not in `src/strings.ts`, so that the browser loads them only when needed. */
import { plural } from "../model/format";

export const paneStrings = {
  panes: "Logs and terminals",
  panesHeight: "Height of the logs and terminals",
  paneWidth: "Width of the panes beside this border",
  paneNames: { logs: "Logs", exec: "Terminal", attach: "Attached", inspect: "Inspect", shell: "Host shell" },
  paneTitle: (pane: string, name: string): string => `${pane}: ${name}`,
  paneMove: "Move to its own window",
  paneBlocked: "The browser has blocked the new window. Allow pop-ups for this page.",
  paneLoading: "Loading…",
  paneMissing: "This container, process or host no longer exists.",

  lineSearch: "Search in the text",
  lineSearchHint: "Search in the text (/)",
  lineSearchPlaceholder: "Search",
  linePrevious: "Previous line",
  lineNext: "Next line",
  lineOnlyFound: "Show only lines that contain the text",
  lineFound: (current: number, lines: number): string =>
    current > 0 ? `${current} of ${lines}` : plural(lines, "line", "lines"),
  lineOmitted: (characters: number): string =>
    ` … ${plural(characters, "more character", "more characters")}`,
  wrap: "Wrap long lines",
  download: "Download",
  downloading: "Downloading…",
  loadAgain: "Load again",
  copy: "Copy",
  copied: "Copied",
  logTimes: "Show times",
  logFollow: "Follow new lines",
  logRange: "Range",
  logRanges: {
    recent: "Last 1,000 lines",
    minutes: "Last 10 minutes",
    hour: "Last hour",
    day: "Last day",
    all: "Everything",
  },
  logEmpty: "No lines yet.",
  logStderr: "Lines with a bar at the left come from standard error.",
  logRemoved: (lines: number): string =>
    `${plural(lines, "older line is", "older lines are")} not shown. Download the logs to see all.`,
  logGone: "The container was removed. If it gets a successor, its lines follow here.",
  logAllReplicas: (replicas: number): string => `All replicas (${replicas})`,
  logOfReplica: (replica: string, problem: string): string => `Replica ${replica}: ${problem}`,
  logTooMany: (replicas: number): string => `Only the logs of ${replicas} replicas are shown.`,
  logLost: "The connection is interrupted.",
  logAgain: "Trying again…",

  terminalWaiting: "This window is not connected yet.",
  terminalFirst: { exec: "Open a terminal", attach: "Connect", shell: "Open a shell" },
  terminalConnecting: "Connecting…",
  terminalCopyNothing: "Select a text first",
  terminalPaste: "Paste",
  terminalPasteBlocked: "The browser does not allow this. Use Ctrl+Shift+V.",
  terminalAgain: { exec: "Open a new terminal", attach: "Connect again", shell: "Open a new shell" },
  terminalExited: (code: number | null): string =>
    code === null || code === 0 ? "The program has ended." : `The program has ended with exit code ${code}.`,
  terminalFailed: (reason: string): string =>
    reason === "" ? "The terminal did not open. Try again." : reason,
  terminalLost: {
    exec: "The connection was interrupted. The host has ended all programs in this terminal.",
    shell: "The connection was interrupted. The host has ended all programs in this terminal.",
    attach:
      "The connection was interrupted. The container continues to run. Its output is missing here until you connect again.",
  },
  terminalClosed: "The window that had opened this terminal was closed, so all programs in it were ended.",
  terminalRestarted: {
    exec: "New terminal. The programs above have ended.",
    shell: "New shell. The programs above have ended.",
    attach: "Connected again. The output in between is missing here, but the logs have it.",
  },
} as const;
