/** The texts of the buttons that control containers and processes. */

export const actionStrings = {
  actions: "Actions",
  actionPlus: "Choose a shell or a command",
  actionShells: "Shell",
  actionOwnShell: "Default shell",
  actionCommand: "Command",
  actionCommandHint: "or a command, e.g. top",
  actionRun: "Run",
  actionCancel: "Cancel",
  actionSignal: "Signal",
  actionSend: "Send",
  actionForbidden: (labels: readonly string[], reason: string): string => `${labels.join(", ")}: ${reason}`,
  actionsFull: "Too many panes are open at the bottom of the page. Close one first.",
  confirm: {
    start: (name: string): string => `Start ${name}?`,
    stop: (name: string): string => `Stop ${name}?`,
    restart: (name: string): string => `Restart ${name}?`,
    pause: (name: string): string => `Pause ${name}?`,
    unpause: (name: string): string => `Unpause ${name}?`,
    kill: (name: string): string => `Send a signal to the main process of ${name}?`,
    remove: (name: string): string =>
      `Remove ${name}? Its logs and all files outside of volumes are deleted.`,
    signal: (name: string): string => `Send a signal to ${name}?`,
  },
  running: {
    start: "Starting…",
    stop: "Stopping…",
    restart: "Restarting…",
    pause: "Pausing…",
    unpause: "Unpausing…",
    kill: "Sending the signal…",
    remove: "Removing…",
    signal: "Sending the signal…",
  },
  done: {
    start: "Started.",
    stop: "Stopped.",
    restart: "Restarted.",
    pause: "Paused.",
    unpause: "Unpaused.",
    kill: "The signal was sent.",
    remove: "Removed.",
    signal: "The signal was sent.",
  },
  actionFailed: (label: string, reason: string): string =>
    `${label} failed: ${reason === "" ? "the peer does not answer" : reason}`,
} as const;
