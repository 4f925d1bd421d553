import { fireEvent, render, screen } from "@testing-library/svelte";
import { afterEach, expect, test, vi } from "vitest";
import ActionBar from "../src/features/control/ActionBar.svelte";
import { Jobs } from "../src/features/control/jobs.svelte";
import { endsOf } from "../src/core/protocol/ids";
import { targetOf } from "../src/core/model/control";
import { parseEdge } from "../src/core/protocol/edge-details";
import { fold, MapNodes } from "../src/core/overview/folding";
import { parseDetail } from "../src/core/protocol/node-details";
import { parseProblems } from "../src/core/protocol/problems";
import { parseTopologies, type NodeSummary } from "../src/core/protocol/protocol";
import { SeriesTracker } from "../src/core/overview/series";
import { INITIAL, reduce, type State } from "../src/core/model/state";
import { alertOf, statusOf } from "../src/core/model/status";
import EdgeDetails from "../src/features/panels/EdgeDetails.svelte";
import NodeDetails from "../src/features/panels/NodeDetails.svelte";
import { overlayOf, withOverlay } from "../src/core/overview/problem-overlay";
import { columnsOf } from "../src/features/table/columns";
import { byId, finish, graphOf, node } from "./fixtures";

afterEach(() => vi.unstubAllGlobals());

const rows = (values: Record<string, string>): object[] =>
  Object.entries({ kubernetes_namespace: "shop", ...values }).map(([id, value]) => ({ id, value }));

/** The pod `web-a` belongs to the workload `web`. */
const workloadName = (podName: string): string => podName.split("-")[0] ?? "";

const parentsOf = (podName: string, host = "h"): object[] => [
  { id: `c/shop/${workloadName(podName)};<workload>`, label: workloadName(podName), topologyId: "workloads" },
  { id: `${host};<host>`, label: host, topologyId: "hosts" },
];

function pod(label: string, state = "Running", host = "h"): NodeSummary {
  const fields = { label, labelMinor: state, rank: workloadName(label), metadata: rows({ state }) };
  return node(`${label};<pod>`, { ...fields, parents: parentsOf(label, host) });
}

/** All containers have the same name and image. */
function container(podName: string): NodeSummary {
  const parents = [{ id: `${podName};<pod>`, label: podName, topologyId: "pods" }, ...parentsOf(podName)];
  return node(`${podName};<container>`, { label: "app", rank: "tools", metadata: rows({}), parents });
}

function workload(label: string, state = "1 of 1 ready", more: Record<string, string> = {}): NodeSummary {
  return node(`c/shop/${label};<workload>`, { label, labelMinor: state, metadata: rows({ state, ...more }) });
}

function service(label: string, address: string): NodeSummary {
  return node(`c/shop/${label};<service>`, { label, metadata: rows({ docker_container_ips: address }) });
}

/** Both lines of each label on the map. */
function labels(list: NodeSummary[]): string[] {
  const nodes = byId(list);
  const onMap = finish(new MapNodes(finish(fold(nodes, graphOf(nodes), "project"))).of(nodes));
  return [...onMap.values()].map((one) => `${one.label}: ${statusOf(one, 0).minor}`);
}

test("the tabs go from small things to large ones", () => {
  const ranks = { hosts: 4, services: 3, workloads: 3, pods: 3, containers: 2 };
  const parsed = parseTopologies(Object.entries(ranks).map(([url, rank]) => ({ url, rank })));
  expect(parsed.map(({ id }) => id)).toEqual(["containers", "pods", "workloads", "services", "hosts"]);
});

test("only replicas of one workload form a stack", () => {
  expect(labels(["cart-a", "cart-b", "bill-a"].map(container))).toEqual(["app ×2: cart", "app: bill"]);
  expect(labels([..."abcdefgh"].map(container)), "many without edges").toHaveLength(8);
  expect(labels([pod("web-a"), pod("web-b"), pod("web-c", "Pending"), pod("db-a")])).toEqual([
    "web ×3: 1 Pending, 2 Running",
    "db-a: ",
  ]);
  expect(labels([workload("db-1"), workload("db-2")])).toEqual(["db-1: ", "db-2: "]);
});

test("the containers of a CronJob form a series, although each has another pod", () => {
  const tracker = new SeriesTracker();
  const diff = { reset: false, nodes: [], remove: [], edgeStats: new Map() };
  for (const run of ["job-a", "job-b"].map(container)) {
    tracker.apply(byId([]), { ...diff, nodes: [run] }, 0);
    tracker.apply(byId([run]), { ...diff, remove: [run.id] }, 0);
  }
  expect(tracker.shown.map(({ runs }) => runs)).toEqual([2]);
});

test.each([
  ["1 of 2 ready", "1 of 2 ready"],
  ["CrashLoopBackOff", "CrashLoopBackOff"],
  ["2 of 2 ready", "slow"],
  ["Running", "slow"],
])("a collection in trouble with the state %s shows %s", (state, want) => {
  expect(statusOf({ ...workload("web", state), troubles: ["slow"] }, 0).minor).toBe(want);
});

test("an outdated object is stale", () => {
  const web = workload("web", "0 of 1 ready", { stale_since: new Date(0).toISOString() });
  expect(statusOf(web, 180_000)).toMatchObject({ stale: "suspect", age: "3 min", minor: "0 of 1 ready" });
});

/** The nodes in trouble and the failing edges. A placeholder has a `?` and its shape. */
function marked(topologyId: string, problem: object, nodes: NodeSummary[]): string[] {
  const problems = parseProblems({ problems: [{ id: "p", subject: "shop/web", ...problem }] });
  const overlay = overlayOf(problems, topologyId, byId(nodes));
  const all = withOverlay(byId(nodes), overlay);
  const name = (id: string): string => {
    const { label = "", pseudo = false, shape = "" } = all.get(id) ?? {};
    return pseudo ? `${label}?${shape}` : label;
  };
  return [
    ...[...all.values()].filter(alertOf).map(({ id }) => name(id)),
    ...[...(overlay?.failures.keys() ?? [])].map((key) => endsOf(key).map(name).join(">")),
  ];
}

const noImage = { kind: "missing-image", class: "not-running", parties: [{ name: "shop/web", host: "h" }] };
const noPlace = { kind: "unschedulable", class: "not-running", parties: [{ name: "shop/web" }] };
const client = { name: "shop/cart", host: "h", container: "cart-a" };
const edges = [{ client, server: { name: "shop/web" }, destination: "10.0.0.1:80" }];
const noEndpoints = { kind: "no-endpoints", class: "not-running", edges };
const single = {
  severity: "critical",
  kind: "frozen",
  parties: [{ name: "db1/pg", host: "h", container: "x" }],
};

test.each<[string, string, object, NodeSummary[], string[]]>([
  ["workloads", "a missing image", noImage, [workload("web"), workload("db")], ["web"]],
  ["workloads", "an unschedulable pod", noPlace, [workload("web")], ["web"]],
  ["workloads", "a single container", single, [node("h//pg;<workload>", { label: "pg" })], ["pg"]],
  ["workloads", "an empty Service", noEndpoints, [workload("cart")], ["web?pentagon", "cart>web?pentagon"]],
  [
    "pods",
    "a missing image",
    noImage,
    [pod("web-a"), pod("web-b", "Pending"), pod("web-c", "Pending", "k")],
    ["web-b"],
  ],
  [
    "pods",
    "a failing edge",
    noEndpoints,
    [pod("cart-a"), pod("cart-b", "Running", "k"), pod("web-a", "Error")],
    ["web-a", "cart-a>web-a"],
  ],
  ["services", "another name", noEndpoints, [service("door", "10.0.0.1")], ["door", "cart?octagon>door"]],
  [
    "containers",
    "an empty Service",
    noEndpoints,
    [container("cart-b")],
    ["web?pentagon", "app>web?pentagon"],
  ],
  ["containers", "a critical missing image", { ...noImage, severity: "critical" }, [], ["web?hexagon"]],
])("the view of %s marks a problem with %s", (topologyId, _, problem, nodes, want) => {
  expect(marked(topologyId, problem, nodes)).toEqual(want);
});

test("a new state of a pod changes the map, so that problems are placed again", () => {
  const withPod = (before: State, state: string): State =>
    reduce(before, {
      type: "diff",
      topologyId: "",
      diff: { reset: false, nodes: [pod("web-a", state)], remove: [], edgeStats: new Map() },
    });
  const pending = withPod(INITIAL, "Pending");
  expect(withPod(pending, "Pending").structure).toBe(pending.structure);
  expect(withPod(pending, "Running").structure).toBe(pending.structure + 1);
});

const CONTROLLED = { object_id: "Deployment:shop:web", object_peer: "watcher" };

test("the details name the Service of a connection, and hide the rows for programs", () => {
  const connection = { id: "a", label: "db", metadata: [{ id: "service", value: "shop/db:80" }] };
  const connections = [{ id: "outgoing-connections", connections: [connection] }];
  const detail = parseDetail({ node: { id: "web", metadata: rows(CONTROLLED), connections } });
  if (!detail) throw new Error("no details");
  render(NodeDetails, { node: detail, nowMs: 0, onopen: vi.fn() });
  expect(document.body.textContent).toContain("via Service shop/db:80");
  expect(document.body.textContent).not.toContain("watcher");
  expect(columnsOf([detail], false).map(({ id }) => id)).not.toContain("object_id");
});

test("the details of an edge name its Service", () => {
  const edge = parseEdge({
    source: { id: "a" },
    target: { id: "b" },
    relations: [{ service: "shop/db:80" }],
  });
  if (!edge) throw new Error("no edge");
  render(EdgeDetails, { edge, nowMs: 0, onopen: vi.fn() });
  expect(document.body.textContent).toContain("via Service shop/db:80");
});

test.each([
  ["scale", "scale?replicas=5"],
  ["delete", "delete"],
])("the action %s asks first, and goes to the peer of the object", async (id, path) => {
  const posts: string[] = [];
  vi.stubGlobal("fetch", (url: string, { method }: RequestInit) => {
    if (method === "POST") posts.push(url.replace(/.*\/api\//, ""));
    return Promise.resolve(Response.json([{ id, isAllowed: true, needsConfirmation: true }]));
  });
  const target = targetOf("services", workload("web", "1 of 3 ready", CONTROLLED));
  if (!target) throw new Error("no target");
  render(ActionBar, {
    props: { target, jobs: new Jobs(), clients: [], epoch: 0, isFull: false, onopen: vi.fn() },
  });
  await fireEvent.click(await screen.findByRole("button", { name: id }));
  expect(posts).toEqual([]);
  if (id === "scale") {
    const field = screen.getByRole<HTMLInputElement>("spinbutton", { name: "Replicas" });
    expect(field.value).toBe("3");
    await fireEvent.input(field, { target: { value: "5" } });
  }
  await fireEvent.click(screen.getByRole("button", { name: id }));
  await vi.waitFor(() => expect(posts).toEqual([`hosts/watcher/objects/Deployment%3Ashop%3Aweb/${path}`]));
});
