import { fireEvent, render, screen, within } from "@testing-library/svelte";
import { expect, test, vi } from "vitest";
import { parseDetail, type NodeDetail } from "../src/core/protocol/node-details";
import NodeDetails from "../src/features/panels/NodeDetails.svelte";
import StateLine from "../src/features/panels/StateLine.svelte";

const NOW = Date.parse("2026-11-22T10:00:00Z");

function detail(fields: Record<string, unknown>): NodeDetail {
  const parsed = parseDetail({ node: { id: "web", label: "web", ...fields } });
  if (!parsed) throw new Error("no node");
  return parsed;
}

function show(fields: Record<string, unknown>, onopen = vi.fn()) {
  render(NodeDetails, { node: detail(fields), nowMs: NOW, onopen });
  return onopen;
}

const processes = Array.from({ length: 8 }, (_, i) => ({
  id: `p${i}`,
  label: `worker-${i}`,
  metadata: [{ id: "pid", label: "PID", value: String(100 - i) }],
  metrics: [{ id: "cpu", label: "CPU", format: "percent", value: i }],
}));

const CHILDREN = [
  {
    topologyId: "processes",
    label: "Processes",
    columns: [
      { id: "pid", label: "PID", dataType: "number" },
      { id: "cpu", label: "CPU", dataType: "number", defaultSort: true },
    ],
    nodes: processes,
  },
];

test("metadata is formatted, and less important rows are hidden at first", async () => {
  show({
    metadata: [
      { id: "id", label: "ID", value: "abcdef0123456789", priority: 10, truncate: 12 },
      { id: "up", label: "Uptime", value: "7384", dataType: "duration", priority: 1 },
      { id: "created", label: "Created", value: "2026-11-22T09:00:00Z", dataType: "datetime", priority: 2 },
    ],
  });
  expect(screen.getByText("2h 3m")).toBeTruthy();
  expect(screen.getByText("1h ago")).toBeTruthy();
  expect(screen.queryByText("ID")).toBeNull();
  await fireEvent.click(screen.getByRole("button", { name: "Show 1 more" }));
  expect(screen.getByText("abcdef01234…")).toBeTruthy();
  await fireEvent.click(screen.getByRole("button", { name: "Show less" }));
  expect(screen.queryByText("ID")).toBeNull();
});

test("metrics show their value, their limit and a sparkline", async () => {
  const samples = [0, 2, 4].map((s) => ({ date: new Date(NOW + s * 1000).toISOString(), value: s * 10 }));
  show({
    metrics: [
      {
        id: "memory",
        label: "Memory",
        format: "filesize",
        value: 189 * 1024 * 1024,
        max: 512 * 1024 * 1024,
        priority: 2,
        samples: null,
      },
      { id: "cpu", label: "CPU", format: "percent", value: 40, priority: 1, samples },
      { id: "gone", label: "Open files", value: 0, valueEmpty: true, priority: 3 },
    ],
  });
  expect(screen.getByText("40 %")).toBeTruthy();
  expect(screen.getByText("189 MB")).toBeTruthy();
  expect(screen.getByText("of 512 MB")).toBeTruthy();
  await fireEvent.click(screen.getByRole("button", { name: "Show 1 more" }));
  expect(screen.getByText("no value")).toBeTruthy();
  expect(screen.getAllByRole("img").map((image) => image.getAttribute("aria-label"))).toEqual([
    "CPU, last two minutes: 0 % to 40 %",
  ]);
});

test("children are sorted by the default column, five are shown at first, and a click opens the node", async () => {
  const onopen = show({ children: CHILDREN });
  const table = screen.getByRole("table", { name: "Processes" });
  const names = (): (string | null)[] =>
    within(table)
      .getAllByRole("rowheader")
      .map((cell) => cell.textContent.trim());
  expect(names()).toEqual(["worker-7", "worker-6", "worker-5", "worker-4", "worker-3"]);
  await fireEvent.click(screen.getByRole("button", { name: "Show 3 more" }));
  expect(names().length).toBe(8);
  await fireEvent.click(within(table).getByRole("button", { name: "Name" }));
  expect(names()[0]).toBe("worker-0");
  await fireEvent.click(within(table).getByRole("button", { name: "PID" }));
  expect(names()[0]).toBe("worker-0");
  await fireEvent.click(within(table).getByRole("button", { name: "PID" }));
  expect(names()[0]).toBe("worker-7");
  await fireEvent.click(within(table).getByRole("button", { name: "worker-3" }));
  expect(onopen).toHaveBeenCalledWith({ topologyId: "processes", id: "p3" });
});

const connection = (id: string, nodeId: string, values: Record<string, string>, label = nodeId) => ({
  id,
  nodeId,
  label,
  metadata: Object.entries(values).map(([key, value]) => ({ id: key, value })),
});

/** The texts of a table's cells, without the header. */
function rowsOf(name: string): string[][] {
  const [, ...rows] = within(screen.getByRole("table", { name })).getAllByRole("row");
  return rows.map((row) => [...row.children].map((cell) => cell.textContent.replace(/\s+/g, " ").trim()));
}

test("connections open their node or edge, and their traffic is summed up", async () => {
  const onopen = show({
    connections: [
      {
        id: "outgoing-connections",
        topologyId: "containers",
        label: "Outbound",
        more: 5,
        connections: [
          connection("c1", "db", { port: "5432", count: "75", open: "2", sent: "1024", received: "10240" }),
          connection("c2", "", { port: "443", count: "1", open: "1", sent: "1024" }, "198.51.100.7"),
        ],
      },
      { id: "incoming-connections", topologyId: "containers", label: "Inbound", connections: null },
    ],
  });
  expect(rowsOf("Uses")).toEqual([
    ["db :5432", "75", "2", "1 KB/s", "10 KB/s"],
    ["198.51.100.7 :443", "1", "1", "1 KB/s", ""],
  ]);
  expect(screen.getByRole("heading", { name: /^Uses/ }).textContent).toContain("3 open  ↑ 2 KB/s  ↓ 10 KB/s");
  expect(screen.queryByRole("table", { name: "Used by" })).toBeNull();
  expect(screen.getByText("5 more connections are not listed.")).toBeTruthy();
  await fireEvent.click(screen.getByRole("button", { name: "db" }));
  expect(onopen).toHaveBeenCalledWith({ topologyId: "containers", id: "db" });
  await fireEvent.click(screen.getByRole("button", { name: "Connections with db" }));
  expect(onopen).toHaveBeenLastCalledWith({ topologyId: "containers", source: "web", target: "db" });
  expect(screen.queryByRole("button", { name: "198.51.100.7" })).toBeNull();
});

test("each open port shows its program and its clients", () => {
  const port = (number: number, fields: Record<string, unknown>) => ({
    protocol: "tcp",
    port: number,
    addresses: ["0.0.0.0"],
    ...fields,
  });
  show({
    ports: [
      port(22, { programs: ["metrics"], reachable: "container" }),
      port(80, { programs: ["nginx"], published: ["0.0.0.0:8080"] }),
    ],
    connections: [
      {
        id: "incoming-connections",
        topologyId: "containers",
        connections: [
          connection("c1", "client", { port: "80", count: "1", open: "0" }),
          connection(
            "c2",
            "in-theinternet",
            { port: "8080", server_port: "80", remote: "198.51.100.7" },
            "The Internet",
          ),
          connection("c3", "client", { port: "53", protocol: "udp" }),
        ],
      },
    ],
  });
  expect(rowsOf("Used by")).toEqual([
    [":53/udp"],
    ["client", "", "", "", ""],
    [":80 nginx · published at 0.0.0.0:8080"],
    ["client", "1", "0", "", ""],
    ["198.51.100.7 The Internet", "", "", "", ""],
    [":22 metrics · this machine only · no clients"],
  ]);
});

test("a container shows how it is doing", () => {
  const row = (id: string, value: string) => ({ id: `docker_container_${id}`, label: id, value });
  const cases: [Record<string, string>, string[], string[]][] = [
    [{ state_human: "Running", uptime: "7384", restart_count: "0" }, ["Running for 2h 3m"], []],
    [{ state_human: "Paused" }, ["Paused"], []],
    [{ state_human: "Exited (0)" }, ["Exited (0)"], []],
    [
      { state_human: "Exited (137)", oom_killed: "a process was killed" },
      [],
      ["Exited (137)", "out of memory"],
    ],
    [{ state_human: "Running", health: "healthy" }, ["Running", "healthy"], []],
    [
      { state_human: "Restarting", health: "unhealthy", restart_count: "3" },
      [],
      ["Restarting", "unhealthy", "3 restarts"],
    ],
  ];
  for (const [values, fine, trouble] of cases) {
    const metadata = Object.entries(values).map(([id, value]) => row(id, value));
    render(StateLine, { node: detail({ metadata }), onopen: vi.fn() });
    const items = screen.getAllByRole("listitem");
    const texts = (isTrouble: boolean): string[] =>
      items
        .filter((item) => (item.querySelector("svg") !== null) === isTrouble)
        .map((item) => item.textContent.split(":")[0]?.trim() ?? "");
    expect([texts(false), texts(true)], JSON.stringify(values)).toEqual([fine, trouble]);
    document.body.innerHTML = "";
  }
});

test("tables are closed at first, and say how many rows were left out", async () => {
  show({
    tables: [
      {
        id: "labels",
        label: "Docker labels",
        type: "property-list",
        rows: [{ id: "r", entries: { label: "team", value: "core" } }],
        truncationCount: 3,
      },
      { id: "none", label: "Nothing", type: "property-list", rows: null },
    ],
  });
  expect(screen.queryByText("core")).toBeNull();
  await fireEvent.click(screen.getByRole("button", { name: "Docker labels" }));
  expect(screen.getByText("core")).toBeTruthy();
  expect(screen.getByText("3 rows were left out by the host.")).toBeTruthy();
  expect(screen.queryByText("Nothing")).toBeNull();
});

test("a node without any data has no sections", () => {
  show({});
  expect(document.querySelectorAll("section").length).toBe(0);
});
