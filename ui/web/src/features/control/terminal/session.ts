/**
 * A terminal session on a host, over a WebSocket. The peer sends more output only when the terminal has processed the earlier
 * output.
 */
import { errorOf } from "../../../core/net/api";
import { OUTPUT_WINDOW_BYTES } from "../../../core/net/control";
import { authorization, socketProtocols } from "../../../core/net/token";
import { acknowledge, decodeMessage, PROTOCOL, resize, stdin } from "./messages";

/** How a session has ended. */
export type End =
  | { type: "exited"; code: number | null }
  /** The host has refused or ended the session. `reason` can be empty. */
  | { type: "failed"; reason: string }
  /** The connection was interrupted. The host has ended the programs of the session. */
  | { type: "lost" }
  /** The window that has the connection was closed. */
  | { type: "closed" };

export interface SessionEvents {
  onOpen(): void;
  /** Call {@link TerminalSession.acknowledge} when the bytes are processed. */
  onOutput(bytes: Uint8Array): void;
  onEnd(end: End): void;
}

/** Maximum size of a message with input. Pasted texts can be longer. */
const INPUT_BYTES_MAX = 16_384;

/** Number of processed bytes after which the page sends an acknowledgement. One for each message would be too many. */
const ACKNOWLEDGE_BYTES = OUTPUT_WINDOW_BYTES / 4;

/**
 * If the session does not open within this time, the page already asks for the reason. A peer needs ten seconds to find out that a
 * host is unreachable. If the page asked only after that, the user would wait for twenty seconds.
 */
const SLOW_MS = 1000;

export class TerminalSession {
  private readonly socket: WebSocket;
  private events: SessionEvents | null = null;
  private isOpen = false;
  private end: End | null = null;
  /** Output that arrived while nobody listened. */
  private waiting: Uint8Array[] = [];
  private waitingBytes = 0;
  private processedBytes = 0;
  private readonly ended = new AbortController();
  private reason: Promise<string> | null = null;
  private readonly slow = setTimeout(() => (this.reason = this.refusal()), SLOW_MS);

  constructor(private readonly url: string) {
    this.socket = new WebSocket(url, socketProtocols(PROTOCOL));
    this.socket.binaryType = "arraybuffer";
    this.socket.onopen = () => {
      this.isOpen = true;
      clearTimeout(this.slow);
      this.events?.onOpen();
    };
    this.socket.onmessage = ({ data }) => {
      if (data instanceof ArrayBuffer) this.receive(new Uint8Array(data));
    };
    this.socket.onclose = ({ reason }) => void this.closed(reason);
    const until = { signal: this.ended.signal };
    // Ctrl+W deletes a word in a shell, but closes the window in a browser. So the browser asks first.
    window.addEventListener("beforeunload", (event) => event.preventDefault(), until);
    // Another window can show this session. That window cannot notice by itself that the connection is closed.
    window.addEventListener("pagehide", () => this.finish({ type: "closed" }), until);
  }

  /** Whether the session has not ended. */
  get isRunning(): boolean {
    return this.end === null;
  }

  /**
   * Sends all events to `events`, and no more events to the previous listener. If `events` is `null`, the output waits for
   * the next listener.
   */
  listen(events: SessionEvents | null): void {
    this.events = events;
    if (!events) return;
    if (this.isOpen) events.onOpen();
    const waiting = this.waiting;
    this.waiting = [];
    this.waitingBytes = 0;
    for (const bytes of waiting) events.onOutput(bytes);
    if (this.end) events.onEnd(this.end);
  }

  /** Sends what the user types. */
  write(text: string): void {
    this.writeBytes(new TextEncoder().encode(text));
  }

  writeBytes(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length; from += INPUT_BYTES_MAX)
      this.send(stdin(bytes.subarray(from, from + INPUT_BYTES_MAX)));
  }

  resize(columns: number, rows: number): void {
    this.send(resize(columns, rows));
  }

  /** Reports that the terminal has processed this number of bytes of output. */
  acknowledge(bytes: number): void {
    this.processedBytes += bytes;
    if (this.processedBytes < ACKNOWLEDGE_BYTES) return;
    this.send(acknowledge(this.processedBytes));
    this.processedBytes = 0;
  }

  /** Ends the session and all programs that it has started. */
  close(): void {
    this.events = null;
    this.finish({ type: "closed" });
  }

  private send(message: Uint8Array<ArrayBuffer>): void {
    if (this.socket.readyState === WebSocket.OPEN) this.socket.send(message);
  }

  private receive(data: Uint8Array): void {
    const message = decodeMessage(data);
    if (message.type === "exited" || message.type === "failed") this.finish(message);
    if (message.type !== "output") return;
    if (this.events) {
      this.events.onOutput(message.bytes);
      return;
    }
    this.waiting.push(message.bytes);
    this.waitingBytes += message.bytes.length;
    // A peer that ignores the limit for unprocessed output must not fill the memory of the browser.
    if (this.waitingBytes > 2 * OUTPUT_WINDOW_BYTES) this.finish({ type: "lost" });
  }

  private async closed(reason: string): Promise<void> {
    if (this.end) return;
    if (this.isOpen) this.finish(reason === "" ? { type: "lost" } : { type: "failed", reason });
    else this.finish({ type: "failed", reason: await (this.reason ?? this.refusal()) });
  }

  /**
   * Finds out why the WebSocket was refused, because browsers do not tell this. The same request without a WebSocket is
   * refused for the same reason.
   */
  private async refusal(): Promise<string> {
    try {
      const response = await fetch(this.url.replace(/^ws/, "http"), {
        headers: authorization(),
        signal: this.ended.signal,
      });
      return await errorOf(response);
    } catch {
      return "";
    }
  }

  private finish(end: End): void {
    if (this.end) return;
    this.end = end;
    clearTimeout(this.slow);
    this.ended.abort();
    this.socket.close();
    this.events?.onEnd(end);
  }
}
