/** The texts about silences, maintenance, dismissed problems and removed hosts. */
import { DAY_MS, formatMoment, HOUR_MS, MINUTE_MS } from "../../core/times";
import type { Silence } from "../../core/protocol/problems";

export const DURATIONS = [
  ["30 minutes", 30 * MINUTE_MS],
  ["1 hour", HOUR_MS],
  ["2 hours", 2 * HOUR_MS],
  ["8 hours", 8 * HOUR_MS],
  ["1 day", DAY_MS],
  ["1 week", 7 * DAY_MS],
] as const;

export const settingStrings = {
  needsRole: (hasOperator: boolean): string =>
    "This needs the role lifecycle. Open a link from `sudo scope login` on this host" +
    (hasOperator ? ", or from `scope login --key operator.key` for all hosts." : "."),
  cancel: "Cancel",
  saved: "Saved.",
  savedOn: (hosts: readonly string[]): string => `Saved. It holds on ${hosts.join(", ")}.`,
  savedOnlyOn: (hosts: readonly string[], hasOperator: boolean): string =>
    `Saved, but only on ${hosts.join(", ")}.` +
    (hasOperator
      ? " For all hosts, open a link from `scope login --key operator.key`."
      : " For all hosts, the mesh needs a secret: see `scope init`."),
  failed: "The host does not respond.",
  silence: "Silence",
  silenceHint: "Send no notifications about this problem until it recovers.",
  limit: "Longest time",
  noLimit: "No limit",
  dismiss: "Dismiss",
  dismissHint: "End this problem, although scope has seen no recovery.",
  removeHost: "Remove host",
  removeHint: (name: string): string =>
    `Remove ${name} from all maps, with its containers and sites? If it responds again, it is back.`,
  maintenance: "Maintenance",
  maintenanceOf: (subject: string): string => `Maintenance of ${subject}`,
  maintenanceHint: "Maintenance causes no notifications, and does not count against the uptime.",
  covers: "Covers",
  project: (name: string): string => `The whole project ${name}`,
  start: "Start (now if empty)",
  duration: "Duration",
  reason: "Reason",
  save: "Save",
  alreadyOver: "This maintenance would have ended already.",
  end: ({ kind, fromMs }: Silence, nowMs: number): string => {
    if (kind !== "maintenance") return "End silence";
    return fromMs > nowMs ? "Cancel maintenance" : "End maintenance";
  },
  /** For example `Under maintenance on all hosts until 14:00:00, by anna: new disk`. */
  describe: (silence: Silence, nowMs: number): string => {
    const { person, reason } = silence;
    return `${stateOf(silence, nowMs)}${person && `, by ${person}`}${reason && `: ${reason}`}`;
  },
} as const;

function stateOf({ kind, host, hostName, fromMs, untilMs }: Silence, nowMs: number): string {
  const place = host === "" ? "on all hosts" : `on ${hostName || "one host"}`;
  const end = untilMs === null ? "" : formatMoment(untilMs, nowMs);
  if (kind === "label") return `Silenced ${place} by a label`;
  if (kind === "problem") return `Silenced ${place} until it recovers${end && `, at most until ${end}`}`;
  if (fromMs > nowMs) return `Maintenance planned ${place} from ${formatMoment(fromMs, nowMs)} until ${end}`;
  return `Under maintenance ${place} until ${end}`;
}
