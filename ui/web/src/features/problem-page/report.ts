/** Builds the timeline of a problem, and its report in Markdown for a post-mortem. */
import { HOUR_MS, rfc3339 } from "../../core/times";
import type { Quote } from "../problems/logs";
import type { Problem, ProblemEvent } from "../../core/protocol/problems";
import { problemStrings } from "../problems/strings";

export interface TimelineEvent extends ProblemEvent {
  kind: "change" | "symptom" | "notification" | "end";
}

/** The oldest event is first. Of the changes before the problem, it has only the nearest one, if that is recent. */
export function timelineOf({ changes, sinceMs, notifiedMs, untilMs, endNote }: Problem): TimelineEvent[] {
  const before = changes.find(({ atMs }) => atMs <= sinceMs && atMs > sinceMs - HOUR_MS);
  const events: TimelineEvent[] = changes
    .filter((change) => change === before || change.atMs > sinceMs)
    .map((change) => ({ ...change, kind: "change" }));
  events.push({ kind: "symptom", atMs: sinceMs, text: problemStrings.firstSymptom });
  if (notifiedMs !== null)
    events.push({ kind: "notification", atMs: notifiedMs, text: problemStrings.notified });
  if (untilMs !== null) events.push({ kind: "end", atMs: untilMs, text: problemStrings.end(endNote) });
  return events.sort((a, b) => a.atMs - b.atMs);
}

/** The advice to remove a lost host applies only while its problem lasts. */
export function evidenceOf({ evidence, untilMs }: Problem): string[] {
  return untilMs === null ? evidence : evidence.filter((line) => !line.includes("`scope host rm "));
}

/** `quotes` has the lines that the reader may see, by the name of their log. Times are in UTC. */
export function markdownOf(problem: Problem, quotes: Readonly<Record<string, Quote>>, link: string): string {
  const dated = ({ atMs, text }: ProblemEvent): string => `${rfc3339(atMs)}: ${text}`;
  const section = (title: string, lines: readonly string[]): string =>
    lines.length > 0 ? `## ${escaped(title)}\n\n${lines.join("\n")}` : "";
  const listed = (title: string, items: readonly string[]): string =>
    section(
      title,
      items.map((item) => `- ${escaped(item)}`),
    );
  const { sinceMs, untilMs } = problem;
  // Further messages are usually effects of the best one. A count of 0 stands for a last line that need not be an error.
  const logs = problem.logs
    .filter(({ count }) => count > 0)
    .map(({ name }) => {
      const messages = quotes[name]?.messages.slice(0, 1) ?? [];
      const lines = messages.flatMap(({ headline, lines }) => [headline, ...lines]);
      return section(
        problemStrings.log(name),
        lines.map((line) => line.replace(/^/gm, "    ")),
      );
    });
  const parts = [
    `# ${problemStrings.severity(problem)}: ${escaped(problem.summary)}`,
    problem.impact && `${escaped(problem.impact)}.`,
    problemStrings.period(rfc3339(sinceMs), untilMs === null ? null : untilMs - sinceMs),
    listed(
      problemStrings.path,
      problem.steps.map(({ name, impact }) => `${name} ${impact}`.trim()),
    ),
    listed(problemStrings.timeline, timelineOf(problem).map(dated)),
    listed(problemStrings.whatChanged, problem.changes.map(dated)),
    ...logs,
    listed(problemStrings.evidence, evidenceOf(problem)),
    listed(problemStrings.suspects, problem.suspects.slice(1)),
    listed(problemStrings.affected, problem.affected),
    `<${link}>\n`,
  ];
  return parts.filter(Boolean).join("\n\n");
}

/** Names come from other hosts, and must not become links, images or HTML. */
function escaped(text: string): string {
  return text.replace(/((?:https?:\/\/|www\.)[^\s`]+)|[\\`*_~[\]<>]/gi, (found, url?: string) =>
    url ? `\`${url}\`` : `\\${found}`,
  );
}
