/** Connections to `GET api/live`: a WebSocket, or server-sent events if a proxy blocks WebSockets. */
import { authorization, optionalProtocols } from "./token";

export interface Connection {
  /** Ends the connection. `onClose` may still be called. */
  close(): void;
}

export interface ConnectionEvents {
  onOpen(): void;
  /** Received a message: JSON text. */
  onText(text: string): void;
  /** The connection has ended, or could not be opened. */
  onClose(): void;
}

export type Connect = (url: string, events: ConnectionEvents) => Connection;

/** Decompresses raw DEFLATE. */
async function inflated(data: ArrayBuffer): Promise<string> {
  // A `Blob` would be slower, because another process of the browser stores it.
  const stream = new Response(data).body?.pipeThrough(new DecompressionStream("deflate-raw"));
  return new Response(stream).text();
}

/** Opens a WebSocket. `url` begins with `http`. */
export const openSocket: Connect = (url, events) => {
  const socket = new WebSocket(url.replace(/^http/, "ws"), optionalProtocols());
  socket.binaryType = "arraybuffer";
  // Messages are decompressed one after the other, so that they stay in order.
  let read = Promise.resolve();
  socket.onopen = () => events.onOpen();
  socket.onmessage = ({ data }) => {
    if (!(data instanceof ArrayBuffer)) return;
    read = read.then(async () => events.onText(await inflated(data))).catch(() => socket.close());
  };
  // The browser also fires `close` after each `error`, so errors need no handler.
  socket.onclose = () => events.onClose();
  return socket;
};

/** Requests server-sent events. This uses `fetch`, because an `EventSource` cannot send the token. */
export const openEvents: Connect = (url, events) => {
  const off = new AbortController();
  void readEvents(url, off.signal, events)
    .catch(() => undefined) // the connection failed
    .finally(() => events.onClose());
  return { close: () => off.abort() };
};

async function readEvents(url: string, signal: AbortSignal, events: ConnectionEvents): Promise<void> {
  const headers = { ...authorization(), Accept: "text/event-stream" };
  const response = await fetch(url, { signal, headers });
  if (!response.ok || !response.body) return;
  events.onOpen();
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let line = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = value.split("\n");
    lines[0] = line + (lines[0] ?? "");
    line = lines.pop() ?? "";
    for (const whole of lines) if (whole.startsWith("data: ")) events.onText(whole.slice("data: ".length));
  }
}
