/**
 * Helpers that read JSON from the peer. The peer can be older or newer than the page, so an invalid value is no error. It
 * becomes an empty value or `null`. The names of the fields come from the OpenAPI document, see `npm run types`.
 */
import type { components } from "./schema";

import { visible } from "../format";

type Schemas = components["schemas"];

/** An object of the API. Each field can be missing. */
export type Fields<Name extends keyof Schemas> = Partial<Schemas[Name]>;

/** An object whose keys are data, such as the labels of a container. */
export function record(raw: unknown): Record<string, unknown> | null {
  return typeof raw === "object" && raw !== null && !Array.isArray(raw)
    ? (raw as Record<string, unknown>)
    : null;
}

export function fields<Name extends keyof Schemas = never>(raw: unknown): Fields<Name> | null {
  return record(raw) as Fields<Name> | null;
}

export function text(raw: unknown): string {
  if (typeof raw === "string") return raw;
  return typeof raw === "number" || typeof raw === "boolean" ? String(raw) : "";
}

/**
 * A text to show, with invisible characters made visible. Other programs and people choose names, labels and values. These can
 * contain characters that reverse the text around them.
 */
export function shownText(raw: unknown): string {
  return visible(text(raw));
}

export function number(raw: unknown): number {
  const value = typeof raw === "string" && raw.trim() !== "" ? Number(raw) : raw;
  return typeof value === "number" && Number.isFinite(value) ? value : 0;
}

export function list<T>(raw: unknown, parse: (entry: unknown) => T | null): T[] {
  if (!Array.isArray(raw)) return [];
  const parsed: T[] = [];
  for (const entry of raw) {
    const value = parse(entry);
    if (value !== null) parsed.push(value);
  }
  return parsed;
}

/** A number that is not negative. Other values are `null`, which means unknown and is not the same as 0. */
export function quantity(raw: unknown): number | null {
  const value = typeof raw === "string" && raw.trim() !== "" ? Number(raw) : raw;
  return typeof value === "number" && Number.isFinite(value) && value >= 0 ? value : null;
}

/** Milliseconds since the Unix epoch, or `null`. */
export function timestamp(raw: unknown): number | null {
  const atMs = Date.parse(text(raw));
  return Number.isFinite(atMs) ? atMs : null;
}

/** A count. Invalid values are 0. */
export function wholeNumber(raw: unknown): number {
  return Math.max(0, Math.trunc(number(raw)));
}

/** Makes a parser for objects whose field `key` contains an id. The parser returns `null` if the id is missing or empty. */
export function withId<F, T>(key: keyof F, build: (f: F, id: string) => T): (raw: unknown) => T | null {
  return (raw) => {
    const f = record(raw) as F | null;
    const id = f ? text(f[key]) : "";
    return f && id !== "" ? build(f, id) : null;
  };
}

export const nonEmptyText = (raw: unknown): string | null => text(raw) || null;
