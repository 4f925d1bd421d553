/**
 * The keyboard of a program that has no terminal. A terminal on the host would show what the user types, and give whole lines
 * to the program. Without such a terminal, the page does both.
 */
export class LineInput {
  private line = "";

  /** `show` writes to the screen. `send` gives a line to the program. */
  constructor(
    private readonly show: (text: string) => void,
    private readonly send: (line: string) => void,
  ) {}

  type(text: string): void {
    // Arrow keys and similar keys send an escape sequence, which has no meaning for a program without a terminal.
    if (text.startsWith("\x1b")) return;
    for (const char of text.replaceAll("\r\n", "\r")) {
      if (char === "\r" || char === "\n") this.end();
      else if (char === "\x7f") this.erase();
      else if (char >= " ") {
        this.line += char;
        this.show(char);
      }
    }
  }

  private end(): void {
    this.show("\r\n");
    this.send(`${this.line}\n`);
    this.line = "";
  }

  private erase(): void {
    const chars = [...this.line];
    if (chars.pop() === undefined) return;
    this.line = chars.join("");
    this.show("\b \b");
  }
}
