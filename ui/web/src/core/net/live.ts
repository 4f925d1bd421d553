/** The stream of the map. It reconnects with growing delays until it is closed, and then continues where it was. */
import { fields, text } from "../protocol/parse";
import { openEvents, openSocket, type Connect, type Connection } from "./connection";
import { mapRetryDelayMs } from "./retry";

/**
 * A connection can die without an event, for example while a laptop sleeps, and scripts cannot see pings. So a connection is replaced
 * after this time without a message. The peer gives up on a message after 60 s, so this never interrupts one that would arrive.
 */
export const SILENCE_MAX_MS = 70_000;
const SILENCE_CHECK_MS = 10_000;

export interface LiveEvents {
  /** Connected. `blocked` says whether this was possible only without a WebSocket. */
  onUp(blocked: boolean): void;
  /** Disconnected. The next attempt to connect is at `retryAtMs`, on the clock of `Date.now()`. */
  onLost(retryAtMs: number): void;
  /** Received a message. It is already parsed as JSON. */
  onMessage(message: unknown): void;
}

export class LiveStream {
  private connection: Connection | null = null;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private attempt = 0;
  private closed = false;
  /** Position of the last message. Empty before the first one. */
  private position = "";
  /** When the connection was opened or had its last message. Unlike timers, `Date.now()` advances during sleep. */
  private heardMs = 0;
  private readonly silenceCheck = setInterval(() => this.replaceIfSilent(), SILENCE_CHECK_MS);

  /** `url` begins with `http`. */
  constructor(
    private readonly url: string,
    private readonly events: LiveEvents,
  ) {
    this.connect(openSocket);
  }

  /** Closes the stream for good. No more events follow. */
  close(): void {
    this.closed = true;
    clearTimeout(this.timer);
    clearInterval(this.silenceCheck);
    this.connection?.close();
  }

  /** Connects now instead of after the delay. Does nothing if the stream is already connected or connecting. */
  retryNow(): void {
    if (this.closed || this.connection) return;
    clearTimeout(this.timer);
    this.connect(openSocket);
  }

  /** Drops the connection and connects again after a delay. The browser can take minutes to notice a dead connection. */
  restart(): void {
    const { connection } = this;
    if (!connection || this.closed) return;
    this.lost();
    connection.close();
  }

  /** A quiet view is silent too. So the stream counts as lost only if the new connection fails. */
  private replaceIfSilent(): void {
    const { connection } = this;
    if (!connection || Date.now() - this.heardMs < SILENCE_MAX_MS) return;
    this.connect(openSocket);
    connection.close();
  }

  /** Each attempt tries a WebSocket first. If it does not open, a proxy may block it, so the next step is to request events. */
  private connect(open: Connect): void {
    const url = new URL(this.url);
    if (this.position !== "") url.searchParams.set("since", this.position);
    this.heardMs = Date.now();
    let opened = false;
    const isCurrent = (): boolean => this.connection === connection && !this.closed;
    const connection = open(url.href, {
      onOpen: () => {
        if (!isCurrent()) return;
        opened = true;
        this.attempt = 0;
        this.events.onUp(open === openEvents);
      },
      onText: (message) => {
        if (isCurrent()) this.receive(message);
      },
      onClose: () => {
        if (!isCurrent()) return;
        if (opened || open === openEvents) this.lost();
        else this.connect(openEvents);
      },
    });
    this.connection = connection;
  }

  private receive(data: string): void {
    this.heardMs = Date.now();
    let message: unknown;
    try {
      message = JSON.parse(data);
    } catch {
      // The invalid message may have contained changes. The next connection sends them again.
      this.restart();
      return;
    }
    this.position = text(fields<"StreamMessage">(message)?.position);
    this.events.onMessage(message);
  }

  private lost(): void {
    this.connection = null;
    const delay = mapRetryDelayMs(this.attempt, Math.random());
    this.attempt += 1;
    this.timer = setTimeout(() => this.connect(openSocket), delay);
    this.events.onLost(Date.now() + delay);
  }
}
