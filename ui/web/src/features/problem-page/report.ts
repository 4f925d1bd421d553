/** Builds the timeline of a problem, and its report in Markdown for a post-mortem. */
import { rfc3339 } from "../../core/times";
import { keyOf, type Quote } from "../problems/logs";
import type { Difference, Problem, ProblemEvent } from "../../core/protocol/problems";
import { problemStrings } from "../problems/strings";

export interface TimelineEvent extends ProblemEvent {
  kind: "change" | "symptom" | "notification" | "end";
}

/** The oldest event is first. */
export function timelineOf({ differences, sinceMs, notifiedMs, untilMs, endNote }: Problem): TimelineEvent[] {
  const events: TimelineEvent[] = differences
    .filter(({ kind }) => kind === "change")
    .map(({ atMs, text }) => ({ atMs, text, kind: "change" }));
  events.push({ kind: "symptom", atMs: sinceMs, text: problemStrings.firstSymptom });
  if (notifiedMs !== null)
    events.push({ kind: "notification", atMs: notifiedMs, text: problemStrings.notified });
  if (untilMs !== null) events.push({ kind: "end", atMs: untilMs, text: problemStrings.end(endNote) });
  return events.sort((a, b) => a.atMs - b.atMs);
}

/** The advice to remove a lost host applies only while its problem lasts. */
export function differencesOf({ differences, untilMs }: Problem): Difference[] {
  return differences.filter(({ text }) => untilMs === null || !text.includes("`scope host rm "));
}

/** `quotes` has the lines that the reader may see, by their `keyOf`. Times are in UTC. */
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
  const differences = differencesOf(problem).map((difference) => {
    const message = difference.log && quotes[keyOf(difference.log)]?.message;
    const lines = message ? ["", message.headline, ...message.lines, ""] : [];
    return [
      `- ${escaped(dated(difference))}`,
      ...lines.map((line) => line && line.replace(/^/gm, "      ")),
    ].join("\n");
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
    listed(problemStrings.suspects, problem.suspects.length > 1 ? problem.suspects : []),
    section(problemStrings.differences, differences),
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
