import { expect, test } from "vitest";
import { edgeKey } from "../src/core/protocol/ids";
import { parseEdge, RELATIONS_MAX } from "../src/core/protocol/edge-details";
import { parseEdgeColumns, traffic, type EdgeStats } from "../src/core/protocol/edges";
import { INITIAL, reduce, type State } from "../src/core/model/state";
import { EMPTY_VIEW } from "../src/core/model/url";
import {
  isFading,
  isFailing,
  isOneSided,
  PLAIN_STYLE,
  styleOf,
  weightOfStyle,
  weightOf,
  WEIGHTS,
  widthOf,
} from "../src/map/appearance/edge-style";
import { finish } from "./fixtures";
import { byId, chain } from "./fixtures";

const KNOWN: EdgeStats = {
  open: 3,
  sent: 1200,
  received: 53_000,
  confirmed: true,
  fading: false,
  stale: null,
};
const UNKNOWN: EdgeStats = {
  open: null,
  sent: null,
  received: null,
  confirmed: true,
  fading: false,
  stale: null,
};

test("edge statistics are parsed, and invalid values are unknown", () => {
  const cases: [string, unknown, EdgeStats | undefined][] = [
    ["all fields", { ...KNOWN }, KNOWN],
    ["no fields", {}, UNKNOWN],
    ["null", { open: null, sent: null, received: null, confirmed: null, fading: null }, UNKNOWN],
    ["zeros", { open: 0, sent: 0, received: 0 }, { ...UNKNOWN, open: 0, sent: 0, received: 0 }],
    [
      "wrong types",
      { open: "3", sent: "x", received: [1], confirmed: "no", fading: 1 },
      { ...UNKNOWN, open: 3 },
    ],
    ["invalid numbers", { open: -1, sent: Infinity, received: NaN }, UNKNOWN],
    [
      "a silent host",
      { fading: true, stale: { state: "gone", since: "1970-01-01T00:00:09Z" } },
      { ...UNKNOWN, fading: true, stale: { state: "gone", sinceMs: 9000 } },
    ],
    [
      "unconfirmed and fading",
      { confirmed: false, fading: true },
      { ...UNKNOWN, confirmed: false, fading: true },
    ],
  ];
  for (const [what, raw, want] of cases) {
    const columns = Object.entries(raw as object).map(([name, value]) => [name, [value]]);
    const read: unknown[] = [];
    finish(
      parseEdgeColumns({ sources: [1], targets: [2], ...Object.fromEntries(columns) }, (...edge) =>
        read.push(edge),
      ),
    );
    expect(read, what).toEqual([[1, 2, want]]);
  }
});

test("an edge is parsed with its relations, and unknown values are null", () => {
  const edge = parseEdge({
    source: { id: "a;<container>", label: "a", labelMinor: "alpha" },
    target: { id: "b" },
    open: 3,
    rttMicros: 180,
    firstSeen: "2026-11-22T09:00:00Z",
    lastSeen: "yesterday",
    seenBy: ["sock_diag", null, "eBPF"],
    relations: [
      {
        protocol: "tcp",
        port: 80,
        client: { label: "curl (1)", host: "alpha", node: "p;1", topology: "processes" },
        server: { label: "nginx", node: "p;2" },
        via: "10.0.0.2:8080",
        reportedBy: ["alpha", "beta"],
      },
      {},
      null,
      "x",
    ],
  });
  expect(edge).toMatchObject({
    source: { id: "a;<container>", label: "a", labelMinor: "alpha" },
    target: { id: "b", label: "b", labelMinor: "" },
    open: 3,
    opened: null,
    sent: null,
    rttMicros: 180,
    counters: [],
    confirmed: true,
    fading: false,
    stale: null,
    firstSeenMs: Date.parse("2026-11-22T09:00:00Z"),
    lastSeenMs: null,
    seenBy: ["sock_diag", "eBPF"],
    overflow: 0,
  });
  expect(edge?.relations.length).toBe(2);
  expect(edge?.relations[0]).toMatchObject({
    client: { label: "curl (1)", host: "alpha", node: { topologyId: "processes", id: "p;1" } },
    server: { label: "nginx", host: "", node: null },
    via: "10.0.0.2:8080",
    masquerade: "",
    reportedBy: ["alpha", "beta"],
  });
  expect(edge?.relations[1]).toMatchObject({ protocol: "tcp", port: 0, client: { label: "?", node: null } });
});

test("an edge without both ends is rejected, and the number of relations is limited", () => {
  const ends = { source: { id: "a" }, target: { id: "b" } };
  const cases: unknown[] = [
    null,
    "x",
    [],
    {},
    { source: { id: "a" } },
    { ...ends, source: { label: "a" } },
    { ...ends, target: "b" },
  ];
  for (const raw of cases) expect(parseEdge(raw), JSON.stringify(raw)).toBeNull();
  for (const relations of [undefined, null, "x", {}])
    expect(parseEdge({ ...ends, relations })?.relations).toEqual([]);
  const many = parseEdge({ ...ends, relations: Array(RELATIONS_MAX + 3).fill({}), more: 4 });
  expect([many?.relations.length, many?.overflow]).toEqual([RELATIONS_MAX, 7]);
});

test("traffic is the sum of both directions, and unknown only if both are unknown", () => {
  const cases: [number | null, number | null, number | null][] = [
    [null, null, null],
    [5, null, 5],
    [null, 7, 7],
    [5, 7, 12],
    [0, 0, 0],
  ];
  for (const [sent, received, want] of cases) expect(traffic({ sent, received })).toBe(want);
});

test("weights grow on a logarithmic scale up to a maximum", () => {
  const open: [number | null, number][] = [
    [null, 0],
    [0, 0],
    [1, 1],
    [9, 1],
    [10, 2],
    [100, 3],
    [1000, 4],
    [1e12, 4],
  ];
  for (const [value, want] of open)
    expect(weightOf({ ...UNKNOWN, open: value }, "connections"), `${value}`).toBe(want);
  const bytes: [number | null, number][] = [
    [null, 0],
    [63, 0],
    [64, 1],
    [40_000, 2],
    [2e6, 3],
    [1e8, 4],
    [1e15, 4],
  ];
  for (const [value, want] of bytes)
    expect(weightOf({ ...UNKNOWN, sent: value }, "traffic"), `${value}`).toBe(want);
  expect(weightOf(KNOWN, "plain")).toBe(0);
  expect(weightOf(undefined, "traffic")).toBe(0);
  for (const zoom of [0.02, 0.5, 1, 3]) {
    const widths = Array.from({ length: WEIGHTS }, (_, weight) => widthOf(weight, zoom));
    expect(
      widths.every((width, i) => width > (widths[i - 1] ?? 0) && width <= 7),
      `${zoom}: ${widths}`,
    ).toBe(true);
  }
});

test("an edge with many errors is red, also without a problem", () => {
  const styles = [2, 60].map((errorPercent) => styleOf({ ...KNOWN, errorPercent }, "plain"));
  expect(styles.map(isFailing)).toEqual([false, true]);
});

test("a style contains the weight and both flags", () => {
  expect(styleOf(undefined, "traffic")).toBe(PLAIN_STYLE);
  expect(styleOf(KNOWN, "plain")).toBe(PLAIN_STYLE);
  for (const confirmed of [true, false]) {
    for (const fading of [true, false]) {
      const style = styleOf({ ...KNOWN, open: 1000, confirmed, fading }, "connections");
      expect([weightOfStyle(style), isOneSided(style), isFading(style)]).toEqual([4, !confirmed, fading]);
    }
  }
});

const VIEW = { ...EMPTY_VIEW, topologyId: "containers" };
const edgeStats = new Map([[edgeKey("a", "b"), KNOWN]]);

function showing(): State {
  return { ...INITIAL, view: VIEW, nodes: byId(chain("a>b")), loaded: true };
}

test("edge statistics do not change the nodes, and are dropped with their topology", () => {
  const state = showing();
  const diff = { reset: false, nodes: [], remove: [], edgeStats };
  const next = reduce(state, { type: "diff", topologyId: "containers", diff });
  expect(next).toEqual({ ...state, edgeStats });
  expect(reduce(next, { type: "view", view: { ...VIEW, lines: "traffic" } }).edgeStats).toBe(edgeStats);
  expect(reduce(next, { type: "view", view: { ...VIEW, topologyId: "hosts" } }).edgeStats.size).toBe(0);
});

test("details belong to the open edge, and stay when the edge no longer exists", () => {
  const card = { topologyId: "containers", source: "a", target: "b" };
  const edge = parseEdge({ source: { id: "a" }, target: { id: "b" } });
  if (!edge) throw new Error("no edge");
  const open = reduce(showing(), { type: "view", view: { ...VIEW, cards: [card] } });
  expect(open.detail).toEqual({ status: "loading", card });
  expect(reduce(open, { type: "edge", card, edge: null }).detail).toEqual({
    status: "gone",
    card,
    edge: null,
  });
  const shown = reduce(open, { type: "edge", card, edge });
  expect(shown.detail).toEqual({ status: "shown", card, edge });
  expect(reduce(shown, { type: "edge", card, edge: null }).detail).toEqual({ status: "gone", card, edge });
  expect(reduce(shown, { type: "edge", card: { ...card, target: "c" }, edge })).toEqual(shown);
  const node = { topologyId: "containers", id: "a" };
  expect(reduce(shown, { type: "view", view: { ...VIEW, cards: [card, node] } }).detail.status).toBe(
    "loading",
  );
});
