import { expect, test } from "vitest";
import { parseChanges } from "../src/features/changes/responses";
import { notesOf } from "../src/features/changes/notes";
import { cardOf, marksOf } from "../src/features/changes/on-map";
import { choiceOf, queryUrl } from "../src/features/changes/queries";
import { keyed } from "../src/features/changes/rows";
import { byId, chain, marksOf as marksFrom, node } from "./fixtures";

const SINCE_MS = Date.parse("2026-01-01T10:00:00Z");
const MAP = {
  topologyId: "containers",
  nodes: byId([...chain("a>b a2 c"), node("old", { created: "2025-01-01T00:00:00Z" })]),
};

const about = (kind: string, ...subject: string[]) => ({ kind, nodes: { subject } });
const connection = (client: string[], server: string[]) => ({
  kind: "connection-new",
  connection: {},
  nodes: { client, server },
});

test("changes become marks of the nodes and edges on the map", () => {
  const cases: [string, unknown[], string][] = [
    ["a replacement", [about("container-replaced", "a", "hidden")], "a:changed"],
    [
      "a new container with a port",
      [about("port-opened", "a"), about("container-created", "a"), about("port-opened", "a")],
      "a:new",
    ],
    ["an older replica", [about("container-created", "a", "old")], "a:new old:changed"],
    ["a new image", [about("image-new", "a"), about("container-replaced", "b")], "b:changed"],
    ["only the replica that has the edge", [connection(["a2", "a"], ["b"])], "a>b:new"],
    ["connections that have ended", [connection(["a", "a2"], ["hidden", "c"])], "a>c:new"],
  ];
  for (const [what, changes, marks] of cases)
    expect(marksOf(parseChanges({ changes }).rows, SINCE_MS, MAP), what).toEqual(marksFrom(marks));
  expect(marksOf([], SINCE_MS, MAP)).toBeNull();
});

test("a new container changes its host, and a connection inside a host has no mark", () => {
  const { rows } = parseChanges({ changes: [about("container-created", "a"), connection(["a"], ["a"])] });
  expect(marksOf(rows, SINCE_MS, { ...MAP, topologyId: "hosts" })).toEqual(marksFrom("a:changed"));
});

test("a row opens its edge if the map has it, and otherwise a node", () => {
  const card = (subject: string[], client: string[], server: string[]) =>
    cardOf({ subject, client, server }, MAP);
  expect(card(["a"], ["a2", "a"], ["b"])).toEqual({ topologyId: "containers", source: "a", target: "b" });
  expect(card([], ["hidden", "a"], ["c"])).toEqual({ topologyId: "containers", id: "a" });
  expect(card([], [], [])).toBeNull();
});

test("the notes name each silent host, and a history that is shorter than the period", () => {
  const silentHosts = ["kyoto", "osaka"].map((name) => ({ name, reason: "no route" }));
  const report = parseChanges({
    time: "2026-01-01T13:00:00Z",
    knownSince: "2026-01-01T10:00:00Z",
    hosts: 1,
    silentHosts,
  });
  const silent = "kyoto, osaka did not respond, so their rows are missing. No route.";
  expect(notesOf(report, "1h").map(({ text }) => text)).toEqual([silent]);
  expect(notesOf(report, "1d").map(({ text }) => text)).toEqual([
    silent,
    "The history began only 3 h ago, so it does not cover the last 24 hours.",
  ]);
});

test("invalid responses and addresses become empty responses and defaults", () => {
  for (const raw of [null, 7, { changes: "x" }, { changes: [null, 3] }])
    expect(parseChanges(raw).rows).toEqual([]);
  expect(
    parseChanges({ changes: [{ subject: { name: "a\u202e", project: "p" } }] }).rows[0]?.subject.label,
  ).toBe("p/a\\u202e");
  expect(choiceOf({ tab: "constructor", period: "30d" })).toEqual({ tab: "changes", period: "1h" });
  expect(queryUrl("http://peer/t/a/#/hosts", "changes", "7d", { topology: "hosts" })).toBe(
    "http://peer/t/a/api/changes?since=7d&topology=hosts",
  );
});

test("equal rows keep their keys when a new one appears at the top", () => {
  const keys = (rows: string[]): string[] => keyed(rows, (row) => row).map(({ key }) => key);
  expect(keys(["a", "a", "b", "a"]).slice(1)).toEqual(keys(["a", "b", "a"]));
  expect(new Set(keys(["a", "a", "b", "a"])).size).toBe(4);
});
