/** The alert rules and the senders of notifications, as `GET api/alerts` sends them. Their texts come from other hosts. */
import {
  fields,
  list,
  shownText,
  timestamp,
  wholeNumber,
  withId,
  type Fields,
} from "../../core/protocol/parse";
import { parseOrigins } from "../settings/origins";

export type Rule = NonNullable<ReturnType<typeof parseRule>>;
export type Notifier = NonNullable<ReturnType<typeof parseNotifier>>;

export interface Alerts {
  rules: Rule[];
  notifiers: Notifier[];
  /** Empty if at least two hosts could send a message. */
  advice: string;
}

export function parseAlerts(raw: unknown): Alerts {
  const f = fields<"Alerts">(raw);
  return {
    rules: list(f?.rules, parseRule),
    notifiers: list(f?.notifiers, parseNotifier),
    advice: shownText(f?.advice),
  };
}

/** The errors in the response to a test of the notifications. */
export function parseTestErrors(raw: unknown): string[] {
  return list(raw, (result) => shownText(fields<"NotifyResult">(result)?.error) || null);
}

const parseRule = withId("rule", (f: Fields<"AlertRow">, rule: string) => ({
  rule,
  origins: parseOrigins(f.origins),
  matches: list(f.matches, parseMatch),
  matchCount: wholeNumber(f.matchCount),
  notes: list(f.notes, shownText),
}));

const parseMatch = withId("subject", (f: Fields<"MatchRow">) => ({
  text: shownText(f.text),
  isFiring: f.isFiring === true,
}));

const parseNotifier = withId("host", (f: Fields<"NotifierRow">, host: string) => ({
  host,
  hostName: shownText(f.hostName),
  isLive: f.isLive === true,
  kind: shownText(f.kind),
  isFailing: f.isFailing === true,
  lastMs: timestamp(f.lastAt),
  lastError: shownText(f.lastError),
}));
