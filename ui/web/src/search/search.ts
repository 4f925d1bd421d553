/** What the peer says about searches. It evaluates them itself. docs/reference/search.md describes their language. */
import {
  fields,
  list,
  number,
  record,
  shownText,
  text,
  wholeNumber,
  withId,
  type Fields,
} from "../protocol/parse";
import type { NodeSummary } from "../protocol/protocol";
import { alertOf } from "../model/status";

/** The response of `GET api/search/{t}`. */
export interface SearchResult {
  /** The search that has this result. */
  query: string;
  /** The ids of the matching nodes, with the reasons. A node that matches because it lacks something has no reason. */
  matches: ReadonlyMap<string, readonly string[]>;
  /** Number of nodes that do not match. */
  hidden: number;
  /** Why further nodes could match. Empty if the result is complete. */
  incomplete: string;
  /** Whether the search can be an alert. */
  isCondition: boolean;
}

/** A field that a search can contain. */
export interface SearchField {
  /** The word before the `:`. */
  name: string;
  /** A complete search with this field. */
  example: string;
  description: string;
  values: string[];
}

/** A way to continue a search. */
export interface Suggestion {
  /** The whole search, if the user accepts this suggestion. */
  query: string;
  /** The new part. */
  label: string;
  description: string;
}

/** Maximum number of suggestions. */
const SUGGESTIONS_MAX = 7;

/** The ids of the matching nodes. */
export const idsOf = (result: SearchResult): ReadonlySet<string> => new Set(result.matches.keys());

/** The search for the nodes in trouble. */
export const IN_TROUBLE = "is:trouble";

/** The nodes that match. The page marks the subjects of problems itself, so the peer does not know that these are in trouble. */
export function matching(
  nodes: ReadonlyMap<string, NodeSummary>,
  { query, matches }: SearchResult,
): ReadonlyMap<string, NodeSummary> {
  return new Map(
    [...nodes].filter(([id, node]) => matches.has(id) || (query === IN_TROUBLE && alertOf(node))),
  );
}

export function parseResult(raw: unknown, query: string): SearchResult {
  const f = fields<"SearchResult">(raw);
  const matches = Object.entries(record(f?.matches) ?? {});
  return {
    query,
    matches: new Map(matches.map(([id, reasons]) => [id, list(reasons, shownText)])),
    hidden: wholeNumber(f?.hidden),
    incomplete: shownText(f?.incomplete),
    isCondition: f?.isCondition === true,
  };
}

/** The problem of a refused search. Empty if the search is only incomplete, because then the user is still typing. */
export function parseProblem(raw: unknown, query: string): string {
  const f = fields<"Error">(raw);
  return number(f?.position) > [...query].length ? "" : shownText(f?.error);
}

export const parseSearchFields = (raw: unknown): SearchField[] =>
  list(
    raw,
    withId("name", (f: Fields<"FieldCompletion">, name) => ({
      name,
      example: text(f.example),
      description: text(f.description),
      values: list(f.values, shownText),
    })),
  );

/** Ways to continue a search at its end: names of fields, or values of the last field. */
export function suggest(query: string, known: readonly SearchField[]): Suggestion[] {
  // The last word. A text in quotes belongs to it, also if the second quote is still missing.
  const word = /^(?:(?:[^"]|"[^"]*")*[\s(])?-?((?:[^\s("]|"[^"]*"|"[^"]*$)*)$/.exec(query)?.[1] ?? "";
  const before = query.slice(0, query.length - word.length);
  const [name = "", ...rest] = word.split(":");
  const field = rest.length > 0 ? known.find((one) => one.name === name.toLowerCase()) : undefined;
  const part = (field ? rest.join(":") : word).replace(/^"/, "").toLowerCase();
  const suggestions = field
    ? field.values
        .filter((value) => value.toLowerCase().includes(part))
        .map((value) => ({
          label: value,
          description: "",
          query: `${before}${name}:${written(value, field)} `,
        }))
    : known
        .filter((one) => one.name.startsWith(part))
        .map((one) => ({
          label: `${one.name}:`,
          description: one.description,
          query: `${before}${one.name}:`,
        }));
  return suggestions.slice(0, SUGGESTIONS_MAX);
}

/** The value as it must be in a search. Quotes are needed if it has special characters, or is a part of another value. */
function written(value: string, { values }: SearchField): string {
  const isPart = values.some((other) => other !== value && other.toLowerCase().includes(value.toLowerCase()));
  return isPart || /[^\p{L}\p{N}./:@_-]|^-/u.test(value) ? `"${value}"` : value;
}
