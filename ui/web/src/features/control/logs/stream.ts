/**
 * Reads the logs of a container and continues after interruptions, without missing or repeated lines.
 *
 * The logs come over a WebSocket and not over HTTP. A browser opens at most six HTTP connections to a peer, for all its tabs together.
 * So a few followed logs would block all other requests.
 */
import type { Target } from "../../../core/model/control";
import { errorOf } from "../../../core/net/api";
import { logsUrl, type LogRange } from "../../../core/net/control";
import { retryDelayMs } from "../../../core/net/retry";
import { authorization, optionalProtocols } from "../../../core/net/token";
import { FrameReader } from "./frames";
import { LineReader, type LogLine } from "./lines";
import { Resume } from "./resume";

/** The peer closes the WebSocket with this code when it has sent the whole log. */
const COMPLETE = 1000;

export type LogState =
  | { type: "loading" }
  /** The host searches the old lines. It has read this many bytes, up to this time. */
  | { type: "searching"; bytes: number; reachedMs: number }
  | { type: "live" }
  /** The connection is lost and will be opened again. */
  | { type: "lost"; reason: string }
  /** The host does not give the logs. If `reason` is empty, the container has been removed. */
  | { type: "refused"; reason: string };

export interface LogEvents {
  onLines(lines: readonly LogLine[]): void;
  onState(state: LogState): void;
  /** The stream waits for this promise before it reads more. Until then, the rest of the logs stays on the host. */
  whenReady(): Promise<void>;
}

export function isSearch({ grep, level }: LogRange): boolean {
  return Boolean(grep) || Boolean(level);
}

/** The last lines of a log up to a time. Throws if the host does not give them. */
export async function readOlder(
  target: Target,
  until: string,
  tail: number,
  signal: AbortSignal,
): Promise<LogLine[]> {
  const url = logsUrl(document.baseURI, target, { sinceSeconds: null, tail, until }, { outline: true });
  const response = await fetch(url, { headers: authorization(), signal });
  if (!response.ok) throw new Error(await errorOf(response));
  const lines = new LineReader();
  const pieces = new FrameReader().read(new Uint8Array(await response.arrayBuffer()));
  return pieces.flatMap((piece) => lines.read(piece));
}

export class LogStream {
  private readonly off = new AbortController();
  private readonly resume = new Resume();
  private attempt = 0;
  /** A search reads the old lines in a request of their own, whose end shows that the result is complete. */
  private isSearching: boolean;
  private reachedMs = 0;

  constructor(
    private readonly target: Target,
    private readonly range: LogRange,
    private readonly events: LogEvents,
  ) {
    this.isSearching = isSearch(range);
    void this.run();
  }

  close(): void {
    this.off.abort();
  }

  private async run(): Promise<void> {
    let state: LogState = { type: "loading" };
    while (!this.off.signal.aborted && state.type !== "refused") {
      state = await this.read();
      if (this.off.signal.aborted) return;
      this.events.onState(state);
      await this.pause(retryDelayMs(this.attempt, Math.random()));
      this.attempt += 1;
    }
  }

  /** Reads until the stream ends. Returns why it has ended. */
  private async read(): Promise<LogState> {
    const sinceSeconds = Math.max(this.resume.sinceSeconds ?? 0, Math.floor(this.reachedMs / 1000));
    const range = sinceSeconds === 0 ? this.range : { ...this.range, sinceSeconds, tail: null };
    this.resume.restart();
    const url = logsUrl(document.baseURI, this.target, range, { follow: !this.isSearching, outline: true });
    const socket = new WebSocket(url.replace(/^http/, "ws"), optionalProtocols());
    const close = (): void => socket.close();
    this.off.signal.addEventListener("abort", close);
    const end = await this.readMessages(socket);
    this.off.signal.removeEventListener("abort", close);
    return end ?? (await this.refusal());
  }

  /** Reads all messages. Returns why they have ended, or `null` if the connection was refused. */
  private readMessages(socket: WebSocket): Promise<LogState | null> {
    const [frames, lines] = [new FrameReader(), new LineReader()];
    const process = async (data: ArrayBuffer): Promise<void> => {
      await this.events.whenReady();
      this.add(frames.read(new Uint8Array(data)).flatMap((piece) => lines.read(piece)));
      // This empty response tells the host to send more.
      socket.send("");
    };
    let isOpen = false;
    /** Ends when all messages so far are processed. */
    let work = Promise.resolve();
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      isOpen = true;
      this.events.onState(
        this.isSearching ? { type: "searching", bytes: 0, reachedMs: 0 } : { type: "live" },
      );
    };
    socket.onmessage = ({ data }) => {
      if (!(data instanceof ArrayBuffer)) return;
      work = work.then(() => process(data));
      // If a message is malformed, the stream connects again and continues after the last valid line.
      work.catch(() => socket.close());
    };
    return new Promise((done) => {
      socket.onclose = ({ code }) => {
        const end = (): void => {
          // The log also ends if the container is removed. Then the next request for the log is refused.
          if (code === COMPLETE) this.add(lines.finish());
          this.isSearching &&= code !== COMPLETE;
          const state: LogState = code === COMPLETE ? { type: "live" } : { type: "lost", reason: "" };
          done(isOpen ? state : null);
        };
        void work.then(end, end);
      };
    });
  }

  private add(complete: readonly LogLine[]): void {
    const progress = complete.findLast((line) => line.channel === "progress");
    if (progress) this.reachedMs = Date.parse(progress.time) || 0;
    if (progress && this.isSearching && !this.off.signal.aborted)
      this.events.onState({ type: "searching", bytes: Number(progress.text), reachedMs: this.reachedMs });
    const fresh = complete.filter((line) => line.channel !== "progress" && this.resume.accept(line));
    // After `close`, the view may show other logs.
    if (fresh.length === 0 || this.off.signal.aborted) return;
    this.attempt = 0;
    this.events.onLines(fresh);
  }

  /**
   * Finds out why the WebSocket was refused, because browsers do not tell this. A normal request for zero lines is
   * refused for the same reason.
   */
  private async refusal(): Promise<LogState> {
    const url = logsUrl(document.baseURI, this.target, { ...this.range, sinceSeconds: null, tail: 0 });
    try {
      const response = await fetch(url, { headers: authorization(), signal: this.off.signal });
      if (response.ok) return { type: "lost", reason: "" };
      // The host's message for a removed container contains only the ID, so the page shows its own message.
      const reason = response.status === 404 ? "" : await errorOf(response);
      // If the status is 500 or more, the page tries again, because the host may be restarting or too busy. Other
      // refusals would be the same again.
      return { type: response.status >= 500 ? "lost" : "refused", reason };
    } catch {
      return { type: "lost", reason: "" };
    }
  }

  private pause(ms: number): Promise<void> {
    return new Promise((done) => {
      const timer = setTimeout(done, ms);
      this.off.signal.addEventListener("abort", () => {
        clearTimeout(timer);
        done();
      });
    });
  }
}
