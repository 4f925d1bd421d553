/** Suggests field names and values while the user types a search. */
import type { SearchField } from "../../core/protocol/search";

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
