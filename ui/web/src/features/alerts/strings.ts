/** The texts of the page of alerts. */
import { formatMoment } from "../../core/times";
import type { Notifier } from "./alerts";

export const alertStrings = {
  add: "Add alert",
  addHint:
    "An alert is a search for hosts or containers, and a duration. Each one that matches for this time is a critical problem.",
  fromSearch: "Alert me if this lasts for 5 minutes",
  rule: "Rule",
  example: "disk > 85% for 10m",
  remove: "Remove",
  removeHint: "Remove this alert? Its problems end.",
  empty: "No alerts yet. Each search with a comparison, such as `disk > 85%`, can become one.",
  noMatch: "Nothing matches it now.",
  firing: "Firing",
  pending: "Pending",
  pendingHint: "It matches, but not yet for the whole duration.",
  more: (count: number): string => `and ${count} more`,
  failed: "The current state of the alerts cannot be loaded.",
  told: "Who is told",
  secretUrls: "The URLs are secrets, so they are settings of their hosts: `sudo scope install --notify URL`.",
  test: "Send a test",
  testSent: (host: string): string => `${host} has sent a test message to each of its targets.`,
  testFailed: (host: string, errors: readonly string[]): string =>
    `The test from ${host} has failed: ${errors.join("; ")}.`,
  lastMessage: ({ isLive, lastMs, lastError }: Notifier, nowMs: number): string => {
    if (!isLive) return "The host does not respond.";
    if (lastMs === null) return "No message since its peer started.";
    const time = formatMoment(lastMs, nowMs);
    return lastError
      ? `The last message failed at ${time}: ${lastError}.`
      : `The last message was accepted at ${time}.`;
  },
} as const;
