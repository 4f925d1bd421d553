/** The texts of the buttons that control containers, processes and Kubernetes objects. */

export const actionStrings = {
  actions: "Actions",
  actionPlus: "Choose a shell or a command",
  actionShells: "Shell",
  actionOwnShell: "Default shell",
  actionCommand: "Command",
  actionCommandHint: "or a command, e.g. top",
  actionMore: "More…",
  actionRun: "Run",
  actionCancel: "Cancel",
  actionSignal: "Signal",
  actionReplicas: "Replicas",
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
    scale: (name: string): string => `How many replicas should ${name} have?`,
    delete: (name: string): string =>
      `Delete the pod ${name}? If it has a controller, a new pod replaces it.`,
  },
  clients: (names: readonly string[]): string => {
    if (names.length === 0) return "No client was seen recently.";
    const shown = names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} more`] : names;
    return `${new Intl.ListFormat("en-GB").format(shown)} ${names.length === 1 ? "uses" : "use"} it.`;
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
    scale: "Scaling…",
    delete: "Deleting…",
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
    scale: "The number of replicas was set.",
    delete: "Kubernetes stops and deletes the pod.",
  },
  slowReplica: (next: string): string =>
    `a replica takes long, so ${next} and further ones were left as they are; use \`scope container\` for them`,
  actionFailed: (label: string, reason: string): string =>
    `${label} failed: ${reason === "" ? "the host does not respond" : reason}`,
} as const;
