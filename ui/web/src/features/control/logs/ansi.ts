/** Colours in logs. Programs write them as escape sequences (ECMA-48, section 8.3.117). All other sequences are removed. */
import { visible } from "../../../core/format";

export interface Span {
  text: string;
  /** Names of CSS classes. Empty for plain text. */
  style: string;
}

/** Matches one escape sequence. The groups are the parameters and the last character of a control sequence. */
const SEQUENCE = new RegExp(
  [
    String.raw`\x1b\[([0-?]*)[ -/]*([@-~])`,
    // Window titles, links and other texts for terminals, up to their end or the next sequence.
    String.raw`\x1b[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)?`,
    String.raw`\x1b[ -/]*[0-~]?`,
  ].join("|"),
  "g",
);

interface Look {
  colour: string;
  isBold: boolean;
  isFaint: boolean;
}

const PLAIN: Look = { colour: "", isBold: false, isFaint: false };

/** Splits a line into spans of one style. */
export function parseAnsi(line: string): Span[] {
  const spans: Span[] = [];
  let look = PLAIN;
  let from = 0;
  const add = (text: string): void => {
    // A tab is the only control character that a line may contain.
    if (text !== "") spans.push({ text: text.split("\t").map(visible).join("\t"), style: styleOf(look) });
  };
  for (const match of line.matchAll(SEQUENCE)) {
    add(line.slice(from, match.index));
    from = match.index + match[0].length;
    if (match[2] === "m") look = changed(look, match[1] ?? "");
  }
  add(line.slice(from));
  return spans;
}

function styleOf({ colour, isBold, isFaint }: Look): string {
  return [colour, isBold ? "bold" : "", isFaint ? "faint" : ""].filter((name) => name !== "").join(" ");
}

function changed(before: Look, parameters: string): Look {
  let look = before;
  const codes = parameters.split(/[;:]/).map(Number);
  for (let i = 0; i < codes.length; i++) {
    const code = codes[i] ?? 0;
    if (code === 0) look = PLAIN;
    else if (code === 1) look = { ...look, isBold: true };
    else if (code === 2) look = { ...look, isFaint: true };
    else if (code === 22) look = { ...look, isBold: false, isFaint: false };
    else if (code === 39) look = { ...look, colour: "" };
    else if (code >= 30 && code <= 37) look = { ...look, colour: `ansi-${code - 30}` };
    // Bright colours are shown as the normal colours, which are readable on the page's background.
    else if (code >= 90 && code <= 97) look = { ...look, colour: `ansi-${code - 90}` };
    // 38 and 48 begin a colour of a larger palette, which the page ignores. After them follow either 5 and one number,
    // or 2 and three numbers.
    else if (code === 38 || code === 48) i += codes[i + 1] === 5 ? 2 : 4;
  }
  return look;
}
