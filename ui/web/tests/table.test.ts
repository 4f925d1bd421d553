import { expect, test } from "vitest";
import { edgeKey } from "../src/core/protocol/ids";
import { nodeTraffic } from "../src/core/model/node-traffic";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { formatHash, parseHash } from "../src/core/model/url";
import { columnsOf, textOf, type Context } from "../src/features/table/columns";
import { toCsv } from "../src/features/table/csv";
import { formatOrder, orderOf, sorted } from "../src/features/table/order";
import { byId, node, graphOf } from "./fixtures";

const metric = (id: string, value: number, priority = 1) => ({
  id,
  label: id,
  format: "percent",
  value,
  priority,
});

const NODES = [
  node("web", {
    adjacency: ["db"],
    metrics: [metric("cpu", 5), metric("memory", 1, 2), metric("threads", 7, 3)],
    metadata: [{ id: "docker_container_uptime", label: "Uptime", value: "3600", dataType: "duration" }],
    parents: [{ id: "h", label: "tokyo", topologyId: "hosts" }],
  }),
  node("db", { metrics: [metric("cpu", 40)] }),
  node("internet", { pseudo: true, adjacency: ["web"] }),
];

function contextOf(nodes: readonly NodeSummary[]): Context {
  const graph = graphOf(byId(nodes));
  const unknown = { open: null, sent: null, received: null, confirmed: true, fading: false, stale: null };
  const stats = new Map([
    [edgeKey("web", "db"), { ...unknown, open: 2, sent: 100, received: 2048 }],
    [edgeKey("internet", "web"), { ...unknown, open: 1, sent: 10 }],
  ]);
  return { graph, trafficOf: nodeTraffic(graph, stats), elapsedMs: () => 0 };
}

test("the columns are those for which a node has a value, the most important first", () => {
  const columns = columnsOf(NODES, true);
  expect(columns.filter(({ importance }) => importance > 0).map(({ label }) => label)).toEqual([
    "cpu",
    "memory",
    "Received",
    "Sent",
    "Host",
    "Clients",
    "Uses",
    "Uptime",
  ]);
  expect(columns.filter(({ importance }) => importance === 0).map(({ label }) => label)).toEqual([
    "threads",
    "Open connections",
  ]);
  const context = contextOf(NODES);
  const values = NODES.map((entry) => columns.map((column) => textOf(column, entry, context, 0)));
  expect(values).toEqual([
    ["5 %", "1 %", "2.01 KB/s", "100 B/s", "tokyo", "1", "1", "1h", "7 %", "3"],
    ["40 %", "", "100 B/s", "2 KB/s", "", "1", "0", "", "", "2"],
    ["", "", "", "10 B/s", "", "0", "1", "", "", "1"],
  ]);
});

test("an uptime grows, but not that of a silent host", () => {
  const uptime = { id: "uptime", label: "Uptime", value: "60", dataType: "duration" };
  const nodes = [
    node("live", { metadata: [uptime] }),
    node("silent", { metadata: [uptime], stale: { state: "gone" } }),
  ];
  const column = columnsOf(nodes, false).find(({ id }) => id === "uptime");
  const context = contextOf(NODES);
  const after = (ms: number): unknown[] =>
    nodes.map((entry) => column?.valueOf(entry, { ...context, elapsedMs: () => ms }));
  expect(after(0)).toEqual([60, 60]);
  expect(after(3_600_000)).toEqual([3660, 60]);
});

test("rows are sorted by the first metric, or as a link says", () => {
  const columns = columnsOf(NODES, true);
  const cases: [string, string[]][] = [
    ["", ["db", "web", "internet"]],
    ["cpu", ["web", "db", "internet"]],
    ["name", ["db", "internet", "web"]],
    ["-name", ["web", "internet", "db"]],
    ["-sent", ["db", "web", "internet"]],
    ["an-unknown-column", ["db", "web", "internet"]],
  ];
  for (const [sort, want] of cases) {
    const rows = sorted(NODES, orderOf(sort, columns), columns, contextOf(NODES));
    expect(
      rows.map(({ id }) => id),
      sort,
    ).toEqual(want);
  }
  expect(orderOf("", [])).toEqual({ columnId: "name", descending: false });
  expect(formatOrder({ columnId: "cpu", descending: true })).toBe("-cpu");
});

test("a link contains the table with its order and columns", () => {
  const view = parseHash("#/containers?view=table&sort=-cpu&columns=cpu,cpu,,sent&q=web");
  expect(view.table).toEqual({ sort: "-cpu", columns: ["cpu", "sent"] });
  expect(view.options).toEqual({});
  expect(parseHash(formatHash(view))).toEqual(view);
  expect(parseHash("#/containers").table).toEqual({ sort: "", columns: [] });
});

test("CSV quotes what would break a line, and contains no formulas", () => {
  const cases: [string, string][] = [
    ["web", "web"],
    ["a,b", '"a,b"'],
    ['a "b"\nc', '"a ""b""\nc"'],
    ["-1.5", "-1.5"],
    ["=1+1", "'=1+1"],
    ["x;=1+1", "x;'=1+1"],
    ["x\n=1+1", `"x\n'=1+1"`],
    [" =1+1", "' =1+1"],
    ["@sum(a,b)", '"\'@sum(a,b)"'],
    ["", ""],
  ];
  for (const [value, want] of cases) expect(toCsv([[value, "end"]]), value).toBe(`${want},end\r\n`);
});

test("the column of the image has its tag", () => {
  const parents = [{ id: "i", label: "postgres", topologyId: "containers-by-image" }];
  const metadata = [{ id: "docker_image_tag", label: "Image tag", value: "17" }];
  const nodes = [node("a", { parents, metadata }), node("b", { parents })];
  const column = columnsOf(nodes, false).find(({ label }) => label === "Image");
  expect(nodes.map((entry) => column?.valueOf(entry, contextOf(nodes)))).toEqual(["postgres:17", "postgres"]);
});

test("a disk has a bar, and stands out when it is nearly full", () => {
  const hosts = [50, 90, 97].map((used) =>
    node(`host${used}`, { metrics: [{ ...metric("host_disk_usage_percent", used), max: 100 }] }),
  );
  const [disk] = columnsOf(hosts, false);
  expect(hosts.map((host) => `${disk?.shareOf?.(host)} ${disk?.alertOf?.(host)}`)).toEqual([
    "0.5 ",
    "0.9 warn",
    "0.97 danger",
  ]);
});
