/** The problems of the cluster, as `GET api/problems` sends them. All their texts contain names from other hosts. */
import { fields, list, number, shownText, text, timestamp, withId, type Fields } from "./parse";

/** A workload, a program, a host, or a server outside the cluster. */
export interface SymptomEndpoint {
  /** `PROJECT/WORKLOAD`, `HOST/NAME`, `HOST`, or a name outside the cluster. */
  name: string;
  /** The peer ID of its host. Empty outside the cluster, and for a Kubernetes object that is on no host. */
  host: string;
  /** One of its containers, which can have been removed. Empty if it has none. */
  container: string;
}

export interface FailingEdge {
  client: SymptomEndpoint;
  server: SymptomEndpoint;
  /** The address and port that the client connects to. */
  destination: string;
  /** For example `timed-out`. */
  failure: string;
}

/** The problems of its subject cause no notifications. */
export interface Silence {
  kind: "problem" | "maintenance" | "label";
  subject: string;
  /** The peer ID and the name of the only host that it covers. Both are empty if it covers all hosts. */
  host: string;
  hostName: string;
  /** That of planned maintenance is in the future. */
  fromMs: number;
  /** Its latest end. `null` if it lasts as long as its problem or its label. */
  untilMs: number | null;
  person: string;
  reason: string;
}

/** A message of a log. Its host gives it only to a reader with the role `logs`. */
export interface QuotedLog extends SymptomEndpoint {
  /** Identifies the message on its host. */
  quote: number;
}

/** One name on the way from the cause to the outermost client. */
export interface PathStep extends SymptomEndpoint {
  /** What is wrong with it, as a sentence without its subject. Empty if it has no symptom of its own. */
  impact: string;
}

/** Something that has happened, as a sentence without a final dot. */
export interface ProblemEvent {
  atMs: number;
  text: string;
}

/** Something about a workload or a host that is not as it was before. */
export interface Difference extends ProblemEvent {
  subject: string;
  /** `change`, `log`, `traffic`, `usage` or `state`. */
  kind: string;
  log: QuotedLog | null;
}

export interface Problem {
  id: string;
  reference: string;
  isCritical: boolean;
  /** For example `out-of-memory`. */
  kind: string;
  /** The state of the subject, such as `ended`: `ended`, `restarting`, `not-running`, `degraded` or `other`. */
  kindClass: string;
  subject: string;
  /** What is wrong, and the effect if it is known. Both are sentences without a final dot. */
  summary: string;
  impact: string;
  /** The most telling one is first. */
  differences: Difference[];
  /** The names that can be the cause, beginning with the subject. Empty if scope is sure. */
  suspects: string[];
  affected: string[];
  /** The URLs that are down because of it. */
  sites: string[];
  /** The other names whose symptoms belong to it. */
  explains: string[];
  steps: PathStep[];
  notifiedMs: number | null;
  /** By the peer's clock. */
  sinceMs: number;
  /** `null` while the problem lasts. */
  untilMs: number | null;
  /** Why it has ended although scope has seen no recovery. Otherwise empty. */
  endNote: string;
  parties: SymptomEndpoint[];
  edges: FailingEdge[];
  silence: Silence | null;
}

export const NO_PROBLEMS: readonly Problem[] = [];

/** In place of a reference in the address, this opens the list of problems. */
export const ALL_PROBLEMS = "all";
/** In the same place, this opens the table of sites. */
export const ALL_SITES = "sites";
/** And this the list of alerts. */
export const ALL_ALERTS = "alerts";

export const parseParty = withId("name", (f: Fields<"SymptomEndpoint">): SymptomEndpoint => ({
  name: shownText(f.name),
  host: text(f.host),
  container: text(f.container),
}));

function parseStep(raw: unknown): PathStep | null {
  const f = fields<"PathStep">(raw);
  const endpoint = parseParty(f?.endpoint);
  return endpoint && { ...endpoint, impact: shownText(f?.impact) };
}

export const parseDifference = withId("text", (f: Fields<"Difference">): Difference => {
  const [subject, log] = [shownText(f.subject), fields<"QuotedLog">(f.log)];
  return {
    subject,
    kind: text(f.kind),
    atMs: timestamp(f.since) ?? 0,
    text: shownText(f.text),
    log: log && {
      name: subject,
      host: text(log.host),
      container: text(log.container),
      quote: number(log.quote),
    },
  };
});

function parseEdge(raw: unknown): FailingEdge | null {
  const f = fields<"ProblemEdge">(raw);
  const [client, server] = [parseParty(f?.client), parseParty(f?.server)];
  return (
    client && server && { client, server, destination: text(f?.destination), failure: shownText(f?.failure) }
  );
}

const parseSilence = withId("subject", (f: Fields<"Silence">): Silence => ({
  kind: f.kind === "problem" || f.kind === "label" ? f.kind : "maintenance",
  subject: shownText(f.subject),
  host: text(f.host),
  hostName: shownText(f.hostName),
  fromMs: timestamp(f.from) ?? 0,
  untilMs: timestamp(f.until),
  person: shownText(f.person),
  reason: shownText(f.reason),
}));

const parseOne = withId("id", (f: Fields<"Problem">, id): Problem => ({
  id,
  reference: text(f.reference) || id,
  isCritical: f.severity === "critical",
  kind: shownText(f.kind),
  kindClass: text(f.class),
  subject: shownText(f.subject),
  summary: shownText(f.summary),
  impact: shownText(f.impact),
  differences: list(f.differences, parseDifference),
  suspects: list(f.suspects, shownText),
  affected: list(f.affected, shownText),
  sites: list(f.sites, shownText),
  explains: list(f.explains, shownText),
  steps: list(f.steps, parseStep),
  notifiedMs: timestamp(f.notified),
  sinceMs: timestamp(f.since) ?? 0,
  untilMs: timestamp(f.until),
  endNote: shownText(f.endNote),
  parties: list(f.parties, parseParty),
  edges: list(f.edges, parseEdge),
  silence: parseSilence(f.silence),
}));

/** The worst problem is first. */
export function parseProblems(raw: unknown): readonly Problem[] {
  const problems = list(fields<"Problems">(raw)?.problems, parseOne);
  return problems.length > 0 ? problems : NO_PROBLEMS;
}

export function parseSilences(raw: unknown): readonly Silence[] {
  return list(fields<"Problems">(raw)?.silences, parseSilence);
}

export function parseUnknowns(raw: unknown): readonly string[] {
  return list(fields<"Problems">(raw)?.unknowns, shownText);
}

export function parseNewErrors(raw: unknown): readonly Difference[] {
  return list(fields<"Problems">(raw)?.newErrors, parseDifference);
}

/** The subject of the problems of the first container in a response of `api/containers`, or an empty text. */
export function parseSubject(raw: unknown): string {
  const [match] = list(raw, fields<"NameMatch">);
  return text(list(match?.containers, fields<"NamedContainer">)[0]?.subject);
}
