/** Joins pieces of output to lines. Each line begins with the time at which the container runtime received it. */
import type { Channel, Outline, Piece } from "./frames";

export interface LogLine extends Outline {
  channel: Channel;
  /**
   * Time in the format of the container runtime, for example `2026-11-22T10:00:00.123456789Z`. Empty if the line has
   * none.
   */
  time: string;
  text: string;
  /** Number of characters that were cut off at the end. */
  omitted: number;
}

/** Maximum length of a line. The rest is only counted, so that a line without an end needs no more memory. */
export const LINE_CHARS_MAX = 16_384;

const TIME = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)) /;

/**
 * The line that is being read. There is one for each channel, because output of the other channel can arrive in the
 * middle of a line.
 */
class OpenLine {
  readonly decoder = new TextDecoder();
  text = "";
  omitted = 0;
  outline: Outline = { level: "", isFrame: false };

  add(part: string): void {
    const room = Math.max(0, LINE_CHARS_MAX - this.text.length);
    this.text += part.slice(0, room);
    this.omitted += Math.max(0, part.length - room);
  }

  end(channel: Channel): LogLine {
    const time = TIME.exec(this.text)?.[1] ?? "";
    const text = this.text.slice(time === "" ? 0 : time.length + 1).replace(/\r$/, "");
    const line = { channel, time, text, omitted: this.omitted, ...this.outline };
    this.text = "";
    this.omitted = 0;
    return line;
  }
}

export class LineReader {
  private readonly open: Record<Channel, OpenLine> = {
    stdout: new OpenLine(),
    stderr: new OpenLine(),
    progress: new OpenLine(),
  };

  /** Returns the lines that end in this piece. */
  read({ channel, outline, bytes }: Piece): LogLine[] {
    const open = this.open[channel];
    if (open.text === "") open.outline = outline;
    const text = open.decoder.decode(bytes, { stream: true });
    const lines: LogLine[] = [];
    let from = 0;
    for (let end = text.indexOf("\n"); end >= 0; end = text.indexOf("\n", from)) {
      open.add(text.slice(from, end));
      lines.push(open.end(channel));
      from = end + 1;
    }
    open.add(text.slice(from));
    return lines;
  }

  /** Returns the lines without an end. Use this after the last piece. */
  finish(): LogLine[] {
    return (["stdout", "stderr"] as const)
      .filter((channel) => this.open[channel].text !== "")
      .map((channel) => this.open[channel].end(channel));
  }
}
