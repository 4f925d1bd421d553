import { expect, test } from "vitest";
import { problemSpansOf } from "../src/features/history/axis";
import { endsOf } from "../src/core/protocol/ids";
import { groupOf } from "../src/core/model/grouping";
import { NO_PROBLEMS, parseProblems } from "../src/core/protocol/problems";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { alertOf, alertText } from "../src/core/model/status";
import { problemsOf } from "../src/features/problems/of-node";
import { overlayOf, withOverlay } from "../src/core/overview/problem-overlay";
import { byId, node } from "./fixtures";

/** The container `ID` is a replica of `shop/SERVICE` on the host `h`. Its service is its ID without the number. */
const serviceOf = (id: string): string => id.replace(/\d$/, "");
const party = (id: string): object => ({ name: `shop/${serviceOf(id)}`, host: "h", container: id });
const parents = [{ id: "h;<host>", label: "tokyo", topologyId: "hosts" }];

function container(id: string): NodeSummary {
  const metadata = [
    { id: "compose_project", value: "shop" },
    { id: "compose_service", value: serviceOf(id) },
  ];
  return node(`${id};<container>`, { label: id, metadata, parents });
}

function problem(server: object, more: object = {}, client = party("api1")): object {
  const edges = [{ client, server, failure: "timed-out" }];
  const subject = "name" in server ? server.name : "";
  const kind = "kind" in more ? {} : { kind: "out-of-memory", class: "ended" };
  return { id: "p", severity: "critical", ...kind, subject, parties: [server], edges, ...more };
}

/** The nodes in trouble and the failing edges. A placeholder has a `?`, and a warning is in brackets. */
function shown(raw: object, nodes: NodeSummary[], topologyId = "containers"): string[] {
  const overlay = overlayOf(parseProblems({ problems: [raw] }), topologyId, byId(nodes));
  const all = withOverlay(byId(nodes), overlay);
  const name = (id: string): string =>
    `${all.get(id)?.label ?? ""}${overlay?.placeholders.has(id) ? "?" : ""}`;
  const text = (one: NodeSummary): string =>
    alertOf(one) === "warn" ? `(${alertText(one)})` : alertText(one);
  return [
    ...[...all.values()].filter(alertOf).map((one) => `${name(one.id)}: ${text(one)}`),
    ...[...(overlay?.failures ?? [])].map(([key, reason]) => `${endsOf(key).map(name).join(">")}: ${reason}`),
  ];
}

const [DB, OUTSIDE] = [party("db1"), { name: "pay.example" }];

test.each([
  ["a server on the map", problem(DB), "api1 db1", ["db1: out of memory", "api1>db1: timed out"]],
  ["a hidden server", problem(DB), "api1", ["db?: out of memory", "api1>db?: timed out"]],
  ["a dead replica", problem(DB), "api1 db2", ["db?: out of memory", "api1>db?: timed out"]],
  ["a successor", problem(DB, { kind: "refused" }), "api1 db2", ["db2: refused", "api1>db2: timed out"]],
  ["a replaced client", problem(DB), "api2 db1", ["db1: out of memory", "api2>db1: timed out"]],
  ["a hidden client", problem(DB), "web1", ["db?: out of memory"]],
  ["a warning without clients", problem(DB, { severity: "warning", edges: [] }), "api1", []],
  [
    "a warning",
    problem(DB, { severity: "warning", kind: "throttled", edges: [] }),
    "api1 db1",
    ["db1: (throttled)"],
  ],
  [
    "a server outside",
    problem(OUTSIDE, { kind: "refused" }),
    "api1",
    ["pay.example?: refused", "api1>pay.example?: timed out"],
  ],
  [
    "a wrong destination",
    problem(DB, { kind: "wrong-destination", subject: "shop/api", parties: [party("api1")] }),
    "api1 db1",
    ["api1: wrong destination", "api1>db1: timed out"],
  ],
])("the map of containers shows %s", (_, raw, ids, expected) => {
  expect(shown(raw, ids.split(" ").map(container))).toEqual(expected);
});

test("slow requests mark the existing edges from the affected clients to the slow replica", () => {
  const slow = problem(DB, {
    kind: "slow",
    class: "degraded",
    edges: [],
    affected: ["shop/api", "shop/web"],
  });
  const adjacency = ["db1;<container>", "db2;<container>"];
  const clients = ["api1", "backup1"].map((id) => ({ ...container(id), adjacency }));
  expect(shown(slow, [...clients, ...["web1", "db1", "db2"].map(container)])).toEqual([
    "db1: slow",
    "api1>db1: slow",
  ]);
});

test("the other views show only what their nodes stand for", () => {
  const hosts = [node("h;<host>", { label: "tokyo" }), node("k;<host>", { label: "kyoto" })];
  const remote = { ...party("db1"), host: "k" };
  expect(shown(problem(remote), hosts, "hosts")).toEqual([
    "kyoto: shop/db: out of memory",
    "tokyo>kyoto: timed out",
  ]);
  expect(shown(problem(DB), hosts, "hosts")).toEqual(["tokyo: shop/db: out of memory"]);
  const lost = problem({ name: "kyoto", host: "k" }, { kind: "host-lost", edges: [] });
  expect(shown(lost, hosts, "hosts")).toEqual(["kyoto: host lost"]);
  expect(shown(lost, [container("api1")])).toEqual([]);
  expect(shown(problem(DB), [container("api1")], "containers-by-image")).toEqual([]);
  const programs = problem(
    { name: "tokyo/redis", host: "h" },
    { kind: "refused" },
    { name: "tokyo/nginx", host: "h" },
  );
  expect(shown(programs, [node("h;7", { label: "nginx", parents })], "processes")).toEqual([
    "redis?: refused",
    "nginx>redis?: timed out",
  ]);
});

test("a placeholder is in the boxes of its server", () => {
  const problems = parseProblems({ problems: [problem(DB), problem({ ...party("x1"), name: "tokyo/x" })] });
  const placeholders = overlayOf(problems, "containers", byId([container("api1")]))?.placeholders ?? [];
  expect([...placeholders].map(([, one]) => [groupOf(one, "project"), groupOf(one, "host")])).toEqual([
    ["shop", "tokyo"],
    ["", "tokyo"],
  ]);
});

test("an invalid response has no problems, and texts cannot reverse the page", () => {
  for (const raw of [null, [], { problems: [{}, 3] }]) expect(parseProblems(raw)).toBe(NO_PROBLEMS);
  const [first] = parseProblems({
    problems: [{ id: "p", summary: "a\u202eb", edges: [{}], severity: "new" }],
  });
  expect(first).toMatchObject({ summary: "a\\u202eb", edges: [], isCritical: false, untilMs: null });
});

test("the timeline has the problems that overlap it, the critical ones on top", () => {
  const at = (seconds: number): string => new Date(seconds * 1000).toISOString();
  const problems = [
    { id: "open", severity: "critical", since: at(15) },
    { id: "ended", severity: "warning", since: at(5), until: at(12) },
    { id: "earlier", severity: "critical", since: at(1), until: at(9) },
  ];
  expect(problemSpansOf(parseProblems({ problems }), { fromMs: 10_000, toMs: 20_000 })).toMatchObject([
    { fromMs: 5000, toMs: 12_000 },
    { fromMs: 15_000, toMs: Infinity },
  ]);
});

const workload = (label: string): NodeSummary =>
  node(`/shop/${label};<workload>`, { label, metadata: [{ id: "compose_project", value: "shop" }] });

test.each([
  ["the cause", "containers", container("db1"), 1],
  ["another replica of a client", "containers", container("api2"), 1],
  ["an affected container", "containers", container("web1"), 1],
  ["another container", "containers", container("mail1"), 0],
  [
    "a process of the cause",
    "processes",
    node("h;7", { parents: [{ id: "db1;<container>", topologyId: "containers" }] }),
    1,
  ],
  ["an affected workload", "workloads", workload("web"), 1],
  ["another workload", "workloads", workload("mail"), 0],
  ["the host of the cause", "hosts", node("h;<host>"), 1],
  ["another host", "hosts", node("g;<host>"), 0],
])("the problems in the details of %s", (_, topologyId, shownNode, count) => {
  const problems = parseProblems({ problems: [problem(DB, { affected: ["shop/api", "shop/web"] })] });
  expect(problemsOf(problems, topologyId, shownNode)).toHaveLength(count);
});
