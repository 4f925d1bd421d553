/** Finds the commands and nodes that match a typed text, and orders them. */
import type { Command } from "./command";

/** A command with its texts in lower case. They are prepared once, because there can be 10,000 nodes. */
export interface Entry {
  command: Command;
  title: string;
  /** The group and the further words. */
  context: string;
}

/** Points for one typed word, by how it occurs in the title. */
const WHOLE_WORD = 10;
const START_OF_WORD = 8;
const INSIDE_WORD = 3;
const SCATTERED = 1;
/** Points for one of the further words of a command. So "export" finds the commands that save before it finds `exporter`. */
const SYNONYM = 9.5;
/** Another match in the context has this share of the points. */
const CONTEXT_SHARE = 0.5;
/** Further points if the typed text is the whole title, or its beginning. */
const WHOLE_TITLE = 10;
const START_OF_TITLE = 1;

/** Shorter words would be scattered in almost every title. */
const SCATTERED_CHARS_MIN = 3;

export function entryOf(command: Command): Entry {
  const context = `${command.group} ${command.words ?? ""}`;
  return { command, title: command.title.toLowerCase(), context: context.toLowerCase() };
}

/**
 * The commands that match all words of `typed`, the best first. Among equal matches, shorter titles come first. Risky commands
 * come last, so that a hasty Enter after "res" shows the resources and restarts nothing.
 */
export function rank(entries: readonly Entry[], typed: string): Command[] {
  const words = typed.toLowerCase().match(/\S+/g) ?? [];
  const text = words.join(" ");
  const matches: { command: Command; points: number }[] = [];
  for (const entry of entries) {
    const points = pointsOf(entry, words, text);
    if (points > 0) matches.push({ command: entry.command, points });
  }
  const risk = ({ isRisky }: Command): number => (isRisky ? 1 : 0);
  matches.sort(
    (a, b) =>
      risk(a.command) - risk(b.command) ||
      b.points - a.points ||
      a.command.title.length - b.command.title.length,
  );
  return matches.map(({ command }) => command);
}

/** 0 if a word does not match. A risky command matches only by the beginnings of the words in its title. */
function pointsOf({ command, title, context }: Entry, words: readonly string[], text: string): number {
  let sum = title === text ? WHOLE_TITLE : title.startsWith(text) ? START_OF_TITLE : 0;
  for (const word of words) {
    const inTitle = pointsIn(title, word);
    const inContext = command.words?.split(" ").includes(word)
      ? SYNONYM
      : CONTEXT_SHARE * pointsIn(context, word);
    const points = Math.max(inTitle, inContext) || scatteredIn(title, word);
    if (points === 0 || (command.isRisky && inTitle < START_OF_WORD)) return 0;
    sum += points;
  }
  return sum;
}

function pointsIn(text: string, word: string): number {
  let best = 0;
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + 1)) {
    if (isInWord(text[at - 1])) best = Math.max(best, INSIDE_WORD);
    else if (isInWord(text[at + word.length])) best = START_OF_WORD;
    else return WHOLE_WORD;
  }
  return best;
}

/** Matches abbreviations, such as "hnycmb": the letters are in this order in one word of the text, and begin it. */
function scatteredIn(text: string, word: string): number {
  if (word.length < SCATTERED_CHARS_MIN) return 0;
  let found = 0;
  for (let at = 0; at < text.length; at++) {
    if (text[at] === " ") found = 0;
    else if (text[at] === word[found] && (found > 0 || !isInWord(text[at - 1]))) found += 1;
    if (found === word.length) return SCATTERED;
  }
  return 0;
}

function isInWord(char: string | undefined): boolean {
  return char !== undefined && /[\p{L}\d]/u.test(char);
}
