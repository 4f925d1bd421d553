/** Types and parsers for search results and search fields. The peer evaluates searches, and docs/reference/search.md describes their syntax. */
import { fields, list, number, record, shownText, text, wholeNumber, withId, type Fields } from "./parse";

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

/** The ids of the matching nodes. */
export const idsOf = (result: SearchResult): ReadonlySet<string> => new Set(result.matches.keys());

/** The search for the nodes in trouble. */
export const IN_TROUBLE = "is:trouble";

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
