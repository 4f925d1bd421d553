/** Says why a response may be incomplete. */
import type { HostProblem, Report } from "./responses";
import { PERIOD_MS, type Period } from "./queries";
import { changeStrings } from "./strings";

export interface Note {
  text: string;
  /** Whether something is wrong. A short history is normal after the first start. */
  isProblem: boolean;
}

export function notesOf(report: Report, period: Period): Note[] {
  const problems = [
    ...byReason(report.silentHosts).map(([reason, names]) => changeStrings.silent(names, reason)),
    ...byReason(report.problems).map(([reason, names]) => changeStrings.incomplete(names, reason)),
    ...(report.omitted > 0 ? [changeStrings.omitted(report.omitted)] : []),
  ].map((text) => ({ text, isProblem: true }));
  if (report.knownSinceMs === null || !isShorter(report, period)) return problems;
  const text = changeStrings.shortHistory(report.knownSinceMs, report.timeMs, report.hosts, period);
  return [...problems, { text, isProblem: false }];
}

/** Whether the history of a host begins after the start of the period. */
function isShorter({ knownSinceMs, timeMs }: Report, period: Period): boolean {
  return knownSinceMs !== null && timeMs - knownSinceMs < PERIOD_MS[period];
}

/** The names of the hosts for each reason. If a network fails, many hosts have the same one. */
function byReason(problems: readonly HostProblem[]): [string, string[]][] {
  const names = new Map<string, string[]>();
  for (const { name, reason } of problems) if (!names.get(reason)?.push(name)) names.set(reason, [name]);
  return [...names];
}
