/**
 * Messages of a terminal session, as in the WebSocket protocol `v5.channel.k8s.io` of Kubernetes. The first byte of each message
 * names its channel.
 *
 * The channel `ACKNOWLEDGE` is not part of that protocol. With `?window=BYTES` in the address, the peer sends at most this
 * number of bytes of output before the page acknowledges them. So a slow browser slows down the program, and no output waits in
 * the memory of a peer.
 */
import { fields, list, text, type Fields } from "../../../core/protocol/parse";

/** Name of the protocol. */
export const PROTOCOL = "v5.channel.k8s.io";

const STDIN = 0;
const STDOUT = 1;
const STDERR = 2;
const RESULT = 3;
const RESIZE = 4;
const ACKNOWLEDGE = 5;

/** A message of the peer. */
export type SessionMessage =
  | { type: "output"; bytes: Uint8Array }
  /** The program has ended. `code` is `null` if the exit code is unknown. */
  | { type: "exited"; code: number | null }
  /** The session has ended for another reason. */
  | { type: "failed"; reason: string }
  /** A message of a newer peer, which can be ignored. */
  | { type: "unknown" };

export function decodeMessage(message: Uint8Array): SessionMessage {
  const content = message.subarray(1);
  switch (message[0]) {
    case STDOUT:
    case STDERR:
      return { type: "output", bytes: content };
    case RESULT:
      return decodeResult(new TextDecoder().decode(content));
    default:
      return { type: "unknown" };
  }
}

function decodeResult(json: string): SessionMessage {
  let result: Fields<"TerminalResult"> | null;
  try {
    result = fields<"TerminalResult">(JSON.parse(json));
  } catch {
    result = null;
  }
  if (result?.status === "Success") return { type: "exited", code: 0 };
  const causes = list(result?.details?.causes, fields<"TerminalCause">);
  const exit = causes.find((cause) => cause.reason === "ExitCode");
  const code = Number.parseInt(text(exit?.message), 10);
  if (exit) return { type: "exited", code: Number.isInteger(code) ? code : null };
  return { type: "failed", reason: text(result?.message) };
}

/** The message for bytes that the user has typed. */
export function stdin(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const message = new Uint8Array(bytes.length + 1);
  message[0] = STDIN;
  message.set(bytes, 1);
  return message;
}

/** The message for a new size of the terminal. */
export function resize(columns: number, rows: number): Uint8Array<ArrayBuffer> {
  return withText(RESIZE, JSON.stringify({ Width: columns, Height: rows }));
}

/**
 * The message for processed output. It contains the number of bytes processed since the last message of this kind, as a
 * decimal number.
 */
export function acknowledge(bytes: number): Uint8Array<ArrayBuffer> {
  return withText(ACKNOWLEDGE, String(bytes));
}

function withText(channel: number, content: string): Uint8Array<ArrayBuffer> {
  const message = stdin(new TextEncoder().encode(content));
  message[0] = channel;
  return message;
}
