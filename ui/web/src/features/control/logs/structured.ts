/** Makes lines in JSON and logfmt readable: the level and the message come first, and the other fields follow in short form. */
import { visible } from "../../../core/format";
import { record } from "../../../core/protocol/parse";
import type { Span } from "./ansi";

const MESSAGE_FIELDS = ["msg", "message", "body", "Message", "event", "@m"];

/** The viewer shows the time and the level anyway. */
const SHOWN_FIELDS =
  /^(time|timestamp|@timestamp|ts|t|@t|level|level_name|lvl|severity|severity_text|levelname|log\.level|@l|s)$/;

/** Maximum length of a value in the short and in the long form. */
const VALUE_CHARS_MAX = 200;
const DETAIL_CHARS_MAX = 50_000;

const PAIR = /([^\s="]+)=("(?:[^"\\]|\\.)*"|[^\s"]*)(?:\s+|$)/gy;

const TEXT_OR_LONG_NUMBER = /"(?:[^"\\]|\\.)*"?|-?\d[\d.eE+-]{15,}/g;

export interface Structured {
  spans: Span[];
  /** All fields, each on its own lines. */
  details: () => string;
}

/** `null` for plain text. */
export function parseStructured(line: string, level: string): Structured | null {
  const fields = fieldsOf(line, 0);
  if (!fields) return null;
  const message = fields.find(([name]) => MESSAGE_FIELDS.includes(name));
  const isShown = (name: string): boolean => level !== "" && SHOWN_FIELDS.test(name);
  const spans = [
    { text: level && `${level.toUpperCase()} `, style: "bold" },
    { text: visible(message?.[1] ?? ""), style: "" },
  ];
  for (const [name, value] of fields.filter((field) => field !== message && !isShown(field[0]))) {
    const short = value.length > VALUE_CHARS_MAX ? `${value.slice(0, VALUE_CHARS_MAX)}…` : value;
    spans.push(
      { text: ` ${visible(name)}=`, style: "faint" },
      { text: visible(short.replace(/\s+/g, " ")), style: "" },
    );
  }
  return { spans, details: () => details(line) };
}

/** Indentation can make a deeply nested value a thousand times as long, so this runs only on request. */
function details(line: string): string {
  const inFull = ([name, value]: [string, string]): string =>
    `${visible(name)}: ${value.slice(0, DETAIL_CHARS_MAX).replaceAll("\t", "  ").split("\n").map(visible).join("\n  ")}`;
  return (fieldsOf(line, 2) ?? []).map(inFull).join("\n");
}

function fieldsOf(line: string, indent: number): [string, string][] | null {
  if (!line.startsWith("{")) return ofLogfmt(line);
  const object = record(parseJson(line));
  const asText = (value: unknown): string =>
    typeof value === "string" ? value : JSON.stringify(value, null, indent);
  return object && Object.entries(object).map(([name, value]) => [name, asText(value)]);
}

function ofLogfmt(line: string): [string, string][] | null {
  const pairs = [...line.matchAll(PAIR)];
  if (pairs.length < 2 || pairs.reduce((length, [pair]) => length + pair.length, 0) < line.length)
    return null;
  return pairs.map(([, name = "", value = ""]) => {
    const unquoted = value.startsWith('"') ? parseJson(value) : value;
    return [name, typeof unquoted === "string" ? unquoted : value];
  });
}

/** Numbers that JavaScript would round, such as long IDs, stay as they are written. */
function parseJson(text: string): unknown {
  const exact = text.replace(TEXT_OR_LONG_NUMBER, (token) => (token.startsWith('"') ? token : `"${token}"`));
  try {
    return JSON.parse(exact);
  } catch {
    return null;
  }
}
