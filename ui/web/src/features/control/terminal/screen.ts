/** The terminal emulator, xterm.js, with the settings of this page. */
import { FitAddon } from "@xterm/addon-fit";
import { SerializeAddon } from "@xterm/addon-serialize";
import { Terminal, type ITheme } from "@xterm/xterm";
import "@xterm/xterm/css/xterm.css";
import { copyText } from "../../../core/browser/clipboard";
import type { ThemeName } from "../../../map/appearance/palette";
import "./style-element";

/** Number of lines that can be scrolled back. */
const SCROLLBACK_LINES = 5000;

/**
 * Resets what a program may have changed and not restored: colours, margins, the alternate screen, and reports of the mouse, of
 * the focus and of pasted text.
 */
const NORMAL_MODE = "\x1b[!p\x1b[?1000;1002;1003;1004;1049;2004l";

const THEMES: Readonly<Record<ThemeName, ITheme>> = {
  light: {
    background: "#ffffff",
    foreground: "#1b2030",
    cursor: "#3d50df",
    cursorAccent: "#ffffff",
    selectionBackground: "#cdd3fa",
    black: "#1b2030",
    red: "#b3261e",
    green: "#1a7f4b",
    yellow: "#8a5a00",
    blue: "#3d50df",
    magenta: "#8a2fb0",
    cyan: "#0a6f7f",
    white: "#5b6478",
    brightBlack: "#5b6478",
    brightRed: "#c2255c",
    brightGreen: "#2b7a1f",
    brightYellow: "#a1500a",
    brightBlue: "#0a66b5",
    brightMagenta: "#a03ec8",
    brightCyan: "#0a7f8f",
    brightWhite: "#36425a",
  },
  dark: {
    background: "#10151f",
    foreground: "#e6e9f0",
    cursor: "#8ea2ff",
    cursorAccent: "#10151f",
    selectionBackground: "#36446a",
    black: "#36425a",
    red: "#ff7b72",
    green: "#4cc38a",
    yellow: "#f5b454",
    blue: "#8ea2ff",
    magenta: "#d69bf0",
    cyan: "#5fd0dd",
    white: "#c8cedb",
    brightBlack: "#7d889e",
    brightRed: "#ff9c95",
    brightGreen: "#7fdcae",
    brightYellow: "#ffd08a",
    brightBlue: "#b3c0ff",
    brightMagenta: "#e6bdf8",
    brightCyan: "#94e3ec",
    brightWhite: "#ffffff",
  },
};

export interface ScreenEvents {
  /** The user has typed or pasted, or the terminal responds to a query of the program. */
  onInput(text: string): void;
  /** A mouse event for a program that uses the oldest mouse format. It is no valid text, so it is sent as bytes. */
  onMouse(report: Uint8Array): void;
  onResize(columns: number, rows: number): void;
  /** The user leaves the terminal with Ctrl+F6. The tab key cannot do this, because the program gets it. */
  onLeave(): void;
}

export class Screen {
  private readonly terminal: Terminal;
  private readonly fitter = new FitAddon();
  private readonly serializer = new SerializeAddon();
  private readonly observer: ResizeObserver;

  constructor(host: HTMLElement, theme: ThemeName, events: ScreenEvents) {
    this.terminal = new Terminal({
      theme: THEMES[theme],
      // xterm.js cannot measure characters if the name of the font is a CSS variable.
      fontFamily: getComputedStyle(host).fontFamily,
      fontSize: 13,
      lineHeight: 1.15,
      scrollback: SCROLLBACK_LINES,
      // Many programs choose colours for a dark background. This contrast makes them readable on a light background
      // too.
      minimumContrastRatio: 4.5,
      // The text of a link can lie about its address, so a click does not open it.
      linkHandler: { activate: () => undefined },
    });
    this.terminal.loadAddon(this.fitter);
    this.terminal.loadAddon(this.serializer);
    this.terminal.open(host);
    this.terminal.onData(events.onInput);
    // Each character stands for one byte.
    this.terminal.onBinary((report) => events.onMouse(Uint8Array.from(report, (char) => char.charCodeAt(0))));
    this.terminal.onResize(({ cols, rows }) => events.onResize(cols, rows));
    this.terminal.attachCustomKeyEventHandler((event) => !this.isShortcut(event, events.onLeave));
    this.fitter.fit();
    this.observer = new ResizeObserver(() => this.fitter.fit());
    this.observer.observe(host);
  }

  get size(): { columns: number; rows: number } {
    return { columns: this.terminal.cols, rows: this.terminal.rows };
  }

  get selection(): string {
    return this.terminal.getSelection();
  }

  setTheme(theme: ThemeName): void {
    this.terminal.options.theme = THEMES[theme];
  }

  /**
   * Sets whether a terminal on the host or the program itself writes the line ends. A terminal writes `\r\n`. A program without
   * a terminal writes only `\n`, so the screen must also move the cursor to the first column.
   */
  setLineEnds(by: "terminal" | "program"): void {
    this.terminal.options.convertEol = by === "program";
  }

  focus(): void {
    this.terminal.focus();
  }

  /** Writes output of the program. Calls `onDone` when it is processed. */
  write(output: Uint8Array | string, onDone?: () => void): void {
    this.terminal.write(output, onDone);
  }

  /** Writes a message of the page on its own line. */
  writeNote(text: string): void {
    this.terminal.write(NORMAL_MODE, () => {
      const newLine = this.terminal.buffer.active.cursorX > 0 ? "\r\n" : "";
      this.terminal.write(`${newLine}\x1b[2m── ${text}\x1b[0m\r\n`);
    });
  }

  /** Sends `text` to the program, as if the user had typed it. */
  paste(text: string): void {
    this.terminal.paste(text);
  }

  /** The content with its colours, as output that draws the same content in another terminal. */
  async content(): Promise<string> {
    await new Promise<void>((done) => this.terminal.write("", done));
    return this.serializer.serialize();
  }

  close(): void {
    this.observer.disconnect();
    this.terminal.dispose();
  }

  /**
   * Whether the page handles this key itself and does not send it to the program. Ctrl+Shift+C copies, because Ctrl+C interrupts
   * the program.
   */
  private isShortcut(event: KeyboardEvent, onLeave: () => void): boolean {
    const isCopy = event.ctrlKey && event.shiftKey && event.code === "KeyC";
    const isLeave = event.ctrlKey && event.code === "F6";
    if (!isCopy && !isLeave) return false;
    event.preventDefault();
    if (event.type !== "keydown") return true;
    if (isCopy) void copyText(this.selection);
    else onLeave();
    return true;
  }
}
