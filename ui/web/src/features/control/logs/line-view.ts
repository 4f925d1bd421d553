/**
 * Shows many lines of text. It changes the document itself, without Svelte, because a log can have thousands of new lines per
 * second. All texts of other programs become text nodes, never HTML.
 */
import { paneStrings } from "../strings";
import type { Span } from "./ansi";

export interface ViewLine {
  /** Text before the line, for example its time. It can be hidden, and the search ignores it. */
  prefix: string;
  spans: readonly Span[];
  /** Text that the page adds after the line, for example the number of omitted characters. */
  suffix: string;
  /** Class of the whole line. */
  style: string;
  /** Its exact time, if it has one. */
  time?: string;
  /** Its log and its channel. */
  source?: string;
  /** Whether it is folded into the line before it, as the frames of a stack trace are. That line must have the same source. */
  isFolded?: boolean;
  /** A longer text that a button shows below the line. */
  details?: () => string;
  /** Shows the line among its neighbours. */
  onopen?: () => void;
}

/** Maximum number of lines and characters in a view. The oldest lines are removed. */
export const LINES_MAX = 10_000;
const CHARS_MAX = 4_000_000;

/** Lines are in blocks of this size. The browser skips the layout of blocks that are not visible. */
const BLOCK_LINES = 100;

/** Maximum number of marks in a span. A long line can contain the searched text thousands of times. */
const MARKS_MAX = 50;

interface Row {
  line: ViewLine;
  text: string;
  element: HTMLElement;
  /** The rows that are folded into this one, or the row into which it is folded. */
  folded: Row[];
  head?: Row;
  /** Whether its details and its folded rows are shown. */
  isOpen: boolean;
}

export interface Found {
  lines: number;
  /** Number of the current line among the found lines, from 1. 0 if no line was chosen yet. */
  current: number;
}

export class LineView {
  private rows: Row[] = [];
  private chars = 0;
  private pattern: RegExp | null = null;
  private current: Row | null = null;
  /** Number of lines that were removed because there were too many. */
  removed = 0;

  constructor(
    private readonly host: HTMLElement,
    private readonly onclear: () => void,
  ) {}

  get isFull(): boolean {
    return this.rows.length >= LINES_MAX || this.chars >= CHARS_MAX;
  }

  get lines(): ViewLine[] {
    return this.rows.map(({ line }) => line);
  }

  get found(): Found {
    const matches = this.matches();
    return { lines: matches.length, current: this.current ? matches.indexOf(this.current) + 1 : 0 };
  }

  append(lines: readonly ViewLine[]): void {
    for (const row of this.newRows(lines, this.rows.at(-1))) {
      this.rows.push(row);
      lastBlock(this.host).append(row.element);
    }
    this.removed += this.removeExcess(0);
  }

  /** Adds older lines, and keeps the visible ones in their place. Returns whether the newest lines had to make room. */
  prepend(lines: readonly ViewLine[]): boolean {
    const first = this.rows[0]?.element;
    const top = first?.getBoundingClientRect().top ?? 0;
    const rows = this.newRows(lines, undefined);
    const blocks = document.createDocumentFragment();
    for (const row of rows) lastBlock(blocks).append(row.element);
    this.host.prepend(blocks);
    this.rows = [...rows, ...this.rows];
    this.removed = Math.max(0, this.removed - rows.length);
    if (first) this.host.parentElement?.scrollBy(0, first.getBoundingClientRect().top - top);
    return this.removeExcess(-1) > 0;
  }

  /** Marks a line, and scrolls to it. */
  reveal(line: ViewLine | undefined): void {
    const before = this.current;
    this.current = this.rows.find((row) => row.line === line) ?? null;
    if (this.current?.head?.isOpen === false) this.toggle(this.current.head);
    for (const row of [before, this.current]) if (row) this.render(row);
    this.current?.element.scrollIntoView({ block: "center" });
  }

  clear(): void {
    this.rows = [];
    this.chars = 0;
    this.removed = 0;
    this.current = null;
    this.host.replaceChildren();
    this.onclear();
  }

  /** Marks all lines that match a regular expression. Upper and lower case are the same. An empty one marks nothing. */
  search(source: string): void {
    const before = new Set(this.matches());
    this.pattern = source === "" ? null : new RegExp(source, "gi");
    this.current = null;
    for (const row of this.rows) if (before.has(row) || this.isMatch(row)) this.render(row);
  }

  /** Goes to the next marked line, or to the previous one if `step` is -1. Starts with the first or the last line. */
  go(step: 1 | -1): void {
    const matches = this.matches();
    const at = this.current ? matches.indexOf(this.current) + step : Math.min(step, 0);
    this.reveal(matches.at(at % matches.length)?.line);
  }

  private newRows(lines: readonly ViewLine[], last: Row | undefined): Row[] {
    const changed = new Set<Row>();
    const rows = lines.map((line) => {
      const text = line.spans.map((span) => span.text).join("");
      const row: Row = { line, text, element: document.createElement("div"), folded: [], isOpen: false };
      // An empty line alone is not worth a button.
      const head =
        line.isFolded && last?.line.source === line.source
          ? (last?.head ?? (text === "" ? undefined : last))
          : undefined;
      if (head) {
        row.head = head;
        row.element.hidden = !head.isOpen;
        head.folded.push(row);
        changed.add(head);
      }
      this.chars += text.length;
      changed.add(row);
      last = row;
      return row;
    });
    for (const row of changed) this.render(row);
    return rows;
  }

  private toggle(row: Row): void {
    row.isOpen = !row.isOpen;
    for (const { element } of row.folded) element.hidden = !row.isOpen;
    this.render(row);
  }

  private buttons(row: Row): HTMLElement[] {
    const { line, folded, isOpen } = row;
    const buttons = line.onopen ? [button(paneStrings.lineContext, line.onopen)] : [];
    if (folded.length === 0 && !line.details) return buttons;
    const label = line.details ? paneStrings.lineFields : paneStrings.lineFolded(folded.length);
    const toggle = button(label, () => {
      this.toggle(row);
      row.element.querySelector("button")?.focus({ preventScroll: true });
    });
    toggle.ariaExpanded = String(isOpen);
    return [toggle, ...buttons];
  }

  private matches(): Row[] {
    return this.rows.filter((row) => this.isMatch(row));
  }

  /** A line that can be opened is the result of a search on its host. */
  private isMatch({ text, line }: Row): boolean {
    return line.onopen !== undefined || (this.pattern !== null && text.search(this.pattern) >= 0);
  }

  private render(row: Row): void {
    const { line, element } = row;
    const marks = [this.isMatch(row) ? "match" : "", row === this.current ? "current" : ""];
    element.className = ["line", line.style, ...marks].filter((name) => name !== "").join(" ");
    element.replaceChildren(
      ...(line.prefix === "" ? [] : [styled("prefix", line.prefix)]),
      ...line.spans.flatMap((span) => this.marked(span)),
      ...(line.suffix === "" ? [] : [styled("suffix", line.suffix)]),
      ...this.buttons(row),
      ...(row.isOpen && line.details ? [styled("details", line.details())] : []),
    );
    // An empty element would have no height.
    if (!element.firstChild) element.append("\u200b");
  }

  /** The span as nodes, with marks around the text that was searched. */
  private marked({ text, style }: Span): (Node | string)[] {
    const parts: (Node | string)[] = [];
    let from = 0;
    for (const match of this.pattern ? text.matchAll(this.pattern) : []) {
      if (parts.length >= 2 * MARKS_MAX) break;
      const mark = document.createElement("mark");
      mark.append(match[0]);
      parts.push(text.slice(from, match.index), mark);
      from = match.index + match[0].length;
    }
    parts.push(text.slice(from));
    return style === "" ? parts : [styled(style, ...parts)];
  }

  /** Removes lines at the start (0) or at the end (-1) until the rest fits. Returns their number. */
  private removeExcess(end: 0 | -1): number {
    let count = 0;
    while (this.rows.length - count > LINES_MAX || (this.chars > CHARS_MAX && count < this.rows.length - 1)) {
      const row = this.rows.at(end === 0 ? count : -1 - count);
      if (!row) break;
      const block = row.element.parentElement;
      row.element.remove();
      if (block?.childElementCount === 0) block.remove();
      for (const child of row.folded.splice(0)) {
        child.element.hidden = false;
        delete child.head;
      }
      this.chars -= row.text.length;
      count += 1;
    }
    this.rows.splice(end === 0 ? 0 : this.rows.length - count, count);
    return count;
  }
}

/** A regular expression that matches exactly this text, in JavaScript and on a host. */
export function literalPattern(text: string): string {
  return text.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
}

/** The block that has room for the next line. */
function lastBlock(parent: ParentNode): Element {
  const last = parent.lastElementChild;
  if (last && last.childElementCount < BLOCK_LINES) return last;
  const block = document.createElement("div");
  block.className = "block";
  parent.append(block);
  return block;
}

function button(label: string, onclick: () => void): HTMLElement {
  return Object.assign(document.createElement("button"), { type: "button", textContent: label, onclick });
}

function styled(style: string, ...content: (Node | string)[]): HTMLElement {
  const element = document.createElement("span");
  element.className = style;
  element.append(...content);
  return element;
}
