import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { edgeKey } from "../src/core/protocol/ids";
import { NO_EDGE_STATS } from "../src/core/protocol/edges";
import { LiveNodes, type Diff } from "../src/core/protocol/live";
import { detailUrl, liveUrl } from "../src/core/net/api";
import { LiveStream, SILENCE_MAX_MS } from "../src/core/net/live";
import { QUICK_ATTEMPTS, retryDelayMs } from "../src/core/net/retry";
import { finish } from "./fixtures";

class FakeSocket {
  static all: FakeSocket[] = [];
  onopen: (() => void) | null = null;
  onclose: (() => void) | null = null;
  onmessage: ((event: { data: unknown }) => void) | null = null;

  constructor(readonly url: string) {
    FakeSocket.all.push(this);
  }

  close(): void {
    this.onclose?.();
  }

  /** Delivers a message as the peer sends it. */
  async send(text: string): Promise<void> {
    const stream = new Blob([text]).stream().pipeThrough(new CompressionStream("deflate-raw"));
    this.onmessage?.({ data: await new Response(stream).arrayBuffer() });
  }
}

const last = (): FakeSocket => FakeSocket.all.at(-1) as FakeSocket;

/** Responses of `fetch`, first to last. After these, requests fail. */
let responses: Response[] = [];

beforeEach(() => {
  FakeSocket.all = [];
  responses = [];
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "Date"] });
  vi.stubGlobal("WebSocket", FakeSocket);
  vi.stubGlobal("fetch", () => {
    const response = responses.shift();
    return response ? Promise.resolve(response) : Promise.reject(new TypeError("unreachable"));
  });
  vi.spyOn(Math, "random").mockReturnValue(0);
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

function connect(): { stream: LiveStream; log: unknown[] } {
  const log: unknown[] = [];
  const stream = new LiveStream("http://peer/api/live?t=2s", {
    onUp: (blocked) => log.push(blocked ? "up without socket" : "up"),
    onLost: (retryAtMs) => log.push(`lost, ${retryAtMs - Date.now()} ms`),
    onMessage: (message) => log.push(message),
  });
  return { stream, log };
}

test("a silent connection is replaced, and the map does not count as lost", async () => {
  const { stream, log } = connect();
  last().onopen?.();
  vi.advanceTimersByTime(SILENCE_MAX_MS / 2);
  await last().send('{"position":"a.7"}');
  await vi.waitFor(() => expect(log.length).toBe(2), { interval: 1, timeout: 20_000 });
  vi.advanceTimersByTime(SILENCE_MAX_MS / 2);
  expect(FakeSocket.all.length).toBe(1);
  vi.advanceTimersByTime(SILENCE_MAX_MS);
  expect(FakeSocket.all.map(({ url }) => url.endsWith("since=a.7"))).toEqual([false, true]);
  expect(log).toEqual(["up", { position: "a.7" }]);
  stream.close();
  expect(vi.getTimerCount()).toBe(0);
});

test("after a break, the stream continues from the last message", async () => {
  const { log } = connect();
  last().onopen?.();
  await last().send('{"position":"a.7"}');
  await last().send('{"position":"a.8"}');
  await vi.waitFor(() => expect(log.length).toBe(3));
  last().close();
  vi.advanceTimersByTime(1000);
  expect(log).toEqual(["up", { position: "a.7" }, { position: "a.8" }, "lost, 500 ms"]);
  expect(FakeSocket.all.map(({ url }) => url)).toEqual([
    "ws://peer/api/live?t=2s",
    "ws://peer/api/live?t=2s&since=a.8",
  ]);
});

test("the first delays are short, and then they grow while the peer is away", async () => {
  const { log } = connect();
  const delays = [...Array<number>(QUICK_ATTEMPTS).fill(500), 1000, 2000];
  for (const [attempt, delay] of delays.entries()) {
    last().close();
    await vi.waitFor(() => expect(log.slice(attempt)).toEqual([`lost, ${delay} ms`]));
    vi.advanceTimersByTime(delay);
  }
  last().onopen?.();
  last().close();
  expect(log.slice(delays.length)).toEqual(["up", "lost, 500 ms"]);
});

test("if the WebSocket does not open, the stream uses events", async () => {
  const parts = ['id: a.1\ndata: {"posi', 'tion":"a.1"}\n\n:\n\nid: a.2\nda', 'ta: {"position":"a.2"}\n\n'];
  const body = new ReadableStream({
    start(controller) {
      for (const part of parts) controller.enqueue(new TextEncoder().encode(part));
      controller.close();
    },
  });
  responses = [new Response(body)];
  const { log } = connect();
  last().close();
  await vi.waitFor(() => expect(log.length).toBe(4));
  expect(log).toEqual(["up without socket", { position: "a.1" }, { position: "a.2" }, "lost, 500 ms"]);
});

test("an invalid message makes the stream reconnect", async () => {
  const { log } = connect();
  last().onopen?.();
  await last().send("{");
  await vi.waitFor(() => expect(log).toEqual(["up", "lost, 500 ms"]));
  vi.advanceTimersByTime(1000);
  expect(FakeSocket.all.length).toBe(2);
});

test("a closed stream sends no events and stays closed", () => {
  const { stream, log } = connect();
  const socket = last();
  stream.close();
  socket.onopen?.();
  stream.retryNow();
  vi.advanceTimersByTime(60_000);
  expect(log).toEqual([]);
  expect(FakeSocket.all.length).toBe(1);
});

test("retrying now cancels the scheduled attempt", async () => {
  const { stream, log } = connect();
  last().close();
  await vi.waitFor(() => expect(log.length).toBe(1));
  stream.retryNow();
  vi.advanceTimersByTime(60_000);
  expect(FakeSocket.all.length).toBe(2);
});

test("delays grow up to a maximum, and jitter shortens them", () => {
  const cases: [number, number, number][] = [
    [0, 0, 1000],
    [1, 0, 2000],
    [3, 0, 8000],
    [4, 0, 10_000],
    [1000, 0, 10_000],
    [4, 1, 8000],
  ];
  for (const [attempt, random, want] of cases) expect(retryDelayMs(attempt, random)).toBe(want);
});

test("addresses are relative to the page, and ids are escaped", () => {
  const card = { topologyId: "hosts", id: "a;<b>/c?d" };
  for (const [page, api] of [
    ["http://h:4040/", "http://h:4040/api"],
    ["https://h/scope/#/x", "https://h/scope/api"],
    ["http://h/p/index.html", "http://h/p/api"],
  ] as const) {
    expect(liveUrl(page, "hosts", { o: "1" })).toBe(`${api}/live?topology=hosts&t=2s&o=1`);
    expect(detailUrl(page, card, { o: "1" })).toBe(`${api}/topology/hosts/a%3B%3Cb%3E%2Fc%3Fd?o=1`);
  }
});

/** A column of CPU usage. */
const cpu = (keys: number[], values: (number | null)[]): object => ({
  id: "cpu",
  label: "CPU",
  format: "percent",
  priority: 1,
  keys,
  values,
  max: keys.map(() => 100),
});

test("nodes get their metrics from columns", () => {
  const nodes = new LiveNodes();
  const first = finish(
    nodes.apply({
      reset: true,
      nodes: [
        { key: 1, id: "a" },
        { key: 2, id: "b" },
      ],
      metrics: [{ id: "memory", priority: 2, keys: [1], values: [5], max: [9] }, cpu([1, 2], [12.5, null])],
    }),
  );
  const shown = (diff: typeof first): unknown =>
    diff?.nodes.map(({ id, metrics }) => [
      id,
      ...metrics.map((one) => [one.id, one.valueEmpty ? null : one.value]),
    ]);
  expect(first?.reset).toBe(true);
  expect(shown(first)).toEqual([
    ["a", ["cpu", 12.5], ["memory", 5]],
    ["b", ["cpu", null]],
  ]);

  const second = finish(nodes.apply({ metrics: [cpu([1], [50])] }));
  expect(second).toMatchObject({ reset: false, remove: [] });
  expect(shown(second)).toEqual([["a", ["cpu", 50], ["memory", 5]]]);
  expect(shown(first), "the nodes on the map are not modified").toEqual([
    ["a", ["cpu", 12.5], ["memory", 5]],
    ["b", ["cpu", null]],
  ]);

  const third = finish(
    nodes.apply({ removed: [1, 7], nodes: [{ key: 2, id: "b", label: "new" }, { key: 3 }] }),
  );
  expect(third?.remove).toEqual(["a"]);
  expect(shown(third), "a changed node comes with all its metrics").toEqual([["b"]]);
});

test("edges keep their statistics until these, their source or its edges change", () => {
  const live = new LiveNodes();
  const open = (diff: Diff | null): unknown =>
    ["ab", "ac", "bc"].map(([from = "", to = ""]) => diff?.edgeStats.get(edgeKey(from, to))?.open);
  const [a, b, c] = [
    { key: 1, id: "a", adjacency: ["b", "c"] },
    { key: 2, id: "b", adjacency: ["c"] },
    { key: 3, id: "c" },
  ];
  const edges = { sources: [1, 1, 2], targets: [2, 3, 3], open: [5, 6, 7] };
  const first = finish(live.apply({ reset: true, nodes: [a, b, c], edges }));
  expect(open(first)).toEqual([5, 6, 7]);
  expect(open(finish(live.apply({ edges: { sources: [1, 9], targets: [3, 1], open: [60, 1] } })))).toEqual([
    5, 60, 7,
  ]);
  const changed = { nodes: [{ ...a, adjacency: ["b"] }], edges: { sources: [1], targets: [2], open: [50] } };
  expect(open(finish(live.apply(changed)))).toEqual([50, undefined, 7]);
  const last = finish(live.apply({ removed: [2] }));
  expect(last?.edgeStats.size).toBe(1);
  expect(open(first), "the statistics on the map are not modified").toEqual([5, 6, 7]);
  expect(finish(live.apply({ reset: true }))?.edgeStats.size).toBe(0);
});

test("invalid messages change nothing", () => {
  const nodes = new LiveNodes();
  for (const raw of [null, "text", []]) expect(finish(nodes.apply(raw))).toBeNull();
  const empty = { reset: false, nodes: [], remove: [], edgeStats: NO_EDGE_STATS };
  for (const raw of [{}, { nodes: null, removed: "x", metrics: [{}, cpu([4], [1])], edges: { sources: 1 } }])
    expect(finish(nodes.apply(raw))).toEqual(empty);
});

test("nodes share equal rows, and keep different ones", () => {
  const nodes = ["Running", "Running", "Exited"].map((value, key) => ({
    key,
    id: `node-${key}`,
    values: { state: value },
  }));
  const rows = finish(new LiveNodes().apply({ nodes }))?.nodes.map(({ metadata }) => metadata[0]) ?? [];
  expect(rows.map((row) => row?.value)).toEqual(["Running", "Running", "Exited"]);
  expect(rows[0]).toBe(rows[1]);
});
