/**
 * Reads logs in Docker's multiplexed format. Each piece has a header of 8 bytes: the channel, three zeros, and the length of the
 * piece, big-endian. A host puts the level and the part of the line in place of the first two zeros.
 */

/** A line of `progress` has the time that a search has reached, and its number of bytes. */
export type Channel = "stdout" | "stderr" | "progress";

const CHANNELS: readonly (Channel | undefined)[] = ["stdout", "stdout", "stderr", undefined, "progress"];
const LEVELS = ["", "debug", "info", "warning", "error", "fatal"] as const;
const FRAME_OF_TRACE = 1;

export interface Outline {
  /** That of the whole message. Empty if it has none. */
  level: (typeof LEVELS)[number];
  /** Whether the line is a frame of a stack trace. */
  isFrame: boolean;
}

export interface Piece {
  channel: Channel;
  outline: Outline;
  bytes: Uint8Array;
}

const HEADER_BYTES = 8;

export class FrameReader {
  private readonly header = new Uint8Array(HEADER_BYTES);
  private headerBytes = 0;
  private channel: Channel = "stdout";
  private outline: Outline = { level: "", isFrame: false };
  private left = 0;

  /** Splits the next bytes of the stream. Throws an error if the format is wrong. */
  read(chunk: Uint8Array): Piece[] {
    const pieces: Piece[] = [];
    let at = 0;
    while (at < chunk.length) {
      if (this.left === 0) {
        at += this.readHeader(chunk.subarray(at));
        continue;
      }
      const bytes = chunk.subarray(at, at + this.left);
      pieces.push({ channel: this.channel, outline: this.outline, bytes });
      this.left -= bytes.length;
      at += bytes.length;
    }
    return pieces;
  }

  /** Reads header bytes and returns their number. */
  private readHeader(bytes: Uint8Array): number {
    const part = bytes.subarray(0, HEADER_BYTES - this.headerBytes);
    this.header.set(part, this.headerBytes);
    this.headerBytes += part.length;
    if (this.headerBytes < HEADER_BYTES) return part.length;
    const [number = 0, level = 0, role, zero] = this.header;
    const channel = CHANNELS[number];
    if (!channel || zero !== 0) throw new Error("malformed log stream");
    this.headerBytes = 0;
    this.channel = channel;
    this.outline = { level: LEVELS[level] ?? "", isFrame: role === FRAME_OF_TRACE };
    this.left = new DataView(this.header.buffer).getUint32(4);
    return part.length;
  }
}
