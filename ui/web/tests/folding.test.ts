import { expect, test } from "vitest";
import { titleOf } from "../src/core/overview/box-names";
import { edgeKey } from "../src/core/protocol/ids";
import { foldMarks } from "../src/core/overview/fold-marks";
import {
  fold,
  foldStats,
  MapNodes,
  type Folding,
  newOnMap,
  NOTHING_SHOWN,
} from "../src/core/overview/folding";
import { groupingChoices, groupOf } from "../src/core/model/grouping";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { byId, marksOf, node, finish, graphOf } from "./fixtures";

/**
 * Builds containers from a text: `shop-api-1:node>shop-db-1` is a container of the image `node` that connects to `shop-db-1`. The
 * part before the first hyphen is its project.
 */
function containers(text: string): Map<string, NodeSummary> {
  const nodes = text.split(" ").map((term) => {
    const [name = "", targets = ""] = term.split(">");
    const [id = "", image = ""] = name.split(":");
    const [project = "", service = ""] = id.split("-");
    return node(id, {
      rank: image,
      labelMinor: "tokyo",
      adjacency: targets.split(",").filter((target) => target !== ""),
      parents: [{ id: "tokyo;<host>", label: "tokyo", topologyId: "hosts" }],
      metadata: [
        { id: "compose_project", value: project },
        { id: "compose_service", value: service },
      ],
    });
  });
  return byId(nodes);
}

function folded(nodes: Map<string, NodeSummary>, opened: readonly string[] = []): Folding {
  return finish(fold(nodes, graphOf(nodes), "project", { opened }));
}

const labels = ({ shown }: Folding): string[] =>
  [...shown.values()].map(({ label, box }) => `${titleOf(box)}/${label}`).sort();

test("the many servers of a feed reader are one node, but not those of another client", () => {
  const feeds = [1, 2, 3, 4, 5, 6, 7].map((number) => `feed${number}.example`);
  const nodes = containers(`news-reader-1:rss>${feeds.join()} shop-api-1:node>pay.example`);
  for (const id of [...feeds, "pay.example"])
    nodes.set(id, node(id, { rank: id, labelMinor: "Internet", shape: "cloud", pseudo: true }));
  expect(labels(folded(nodes))).toEqual(["/Internet ×7", "/pay.example", "news/reader", "shop/api"]);
});

test("replicas are one node, also if their neighbours differ", () => {
  const cases: [string, string, string[]][] = [
    ["workers", "a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-db:pg", ["a/db", "a/w ×3"]],
    ["two workers", "a-w-1:py>a-db a-w-2:py>a-db a-db:pg", ["a/db", "a/w ×2"]],
    [
      "another neighbour",
      "a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-q a-db:pg a-q:mq",
      ["a/db", "a/q", "a/w ×3"],
    ],
    ["other names", "a-x-1:py>a-db a-y-1:py>a-db a-z-1:py>a-db a-db:pg", ["a/db", "a/x", "a/y", "a/z"]],
    ["other projects", "a-w-1:py b-w-1:py c-w-1:py", ["a/w", "b/w", "c/w"]],
    [
      "servers with several containers",
      "a-w-1:py>a-api-1 a-w-2:py>a-api-2 a-w-3:py>a-api-1,a-api-2 a-api-1:js a-api-2:js",
      ["a/api ×2", "a/w ×3"],
    ],
    [
      "long names that differ in the middle",
      "a-acme-production-orders-service-worker:x a-acme-production-users-service-worker:y",
      ["a/…orders-service-worker", "a/…users-service-worker"],
    ],
    [
      "tasks of a Swarm",
      "a-w.1.x3k4j5h6g7f8d9s0a1q2w3e4r:py>a-db a-w.2.y3k4j5h6g7f8d9s0a1q2w3e4r:py a-db:pg",
      ["a/db", "a/w ×2"],
    ],
    ["few idle ones", "a-x:sh a-y:sh a-z:sh", ["a/x", "a/y", "a/z"]],
    [
      "many idle ones",
      "a-s:reg/sh a-t:reg/sh a-u:reg/sh a-v:reg/sh a-x:reg/sh a-y:reg/sh a-z:reg/sh",
      ["a/sh ×7"],
    ],
  ];
  for (const [what, text, want] of cases) expect(labels(folded(containers(text))), what).toEqual(want);
});

test("a stack keeps its id when its size changes, and its nodes can be shown one by one", () => {
  const nodes = containers("a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-db:pg");
  const folding = folded(nodes);
  const stack = folding.standIns.get("a-w-1") ?? "";
  expect([...folding.shown.keys()].sort()).toEqual(["a-db", stack].sort());
  const more = containers("a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-w-4:py>a-db a-db:pg");
  expect(folded(more).shown.get(stack)?.label).toBe("w ×4");
  expect(labels(folded(nodes, [stack]))).toEqual(["a/db", "a/w-1", "a/w-2", "a/w-3"]);
});

test("nodes are new if nothing on the map stood for them before", () => {
  const workers = "a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-db:pg";
  const before = folded(containers(workers));
  const [stack = ""] = [...before.shown.keys()].filter((id) => id.startsWith("stack:"));
  expect(newOnMap(NOTHING_SHOWN, before), "the first map").toEqual([]);
  expect(newOnMap(before, folded(containers(workers), [stack])), "an opened stack").toEqual([]);
  const after = folded(containers(`${workers} a-w-4:py>a-db a-x:sh`));
  expect(newOnMap(before, after).map((id) => after.shown.get(id)?.label)).toEqual(["x"]);
});

test("a stack shows the highest metric and what is wrong with its nodes", () => {
  const nodes = containers("a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-db:pg");
  const one = nodes.get("a-w-1");
  const two = nodes.get("a-w-2");
  if (!one || !two) throw new Error("no workers");
  const cpu = (value: number) => node("x", { metrics: [{ id: "cpu", value }] }).metrics;
  nodes.set("a-w-1", { ...one, metrics: cpu(3), stale: { state: "gone", sinceMs: 0 } });
  nodes.set("a-w-2", { ...two, metrics: cpu(7), troubles: ["unhealthy"] });
  const folding = folded(nodes);
  const shown = finish(new MapNodes(folding).of(nodes));
  const stack = shown.get(folding.standIns.get("a-w-1") ?? "");
  expect(stack).toMatchObject({
    label: "w ×3",
    labelMinor: "1 silent",
    troubles: ["1 unhealthy"],
    stack: true,
    stale: null,
    adjacency: ["a-db"],
  });
  expect(stack?.metrics[0]?.value).toBe(7);
  expect(shown.get("a-db")?.labelMinor, "all nodes are on one host").toBe("");
});

test("unchanged nodes stay the same objects, so that the map need not update them", () => {
  const nodes = containers("a-web:nginx>a-db a-db:pg");
  const mapNodes = new MapNodes(folded(nodes));
  const before = finish(mapNodes.of(nodes));
  const db = nodes.get("a-db");
  if (!db) throw new Error("no database");
  const after = finish(mapNodes.of(new Map(nodes).set("a-db", { ...db, metrics: [] })));
  expect([after.get("a-web") === before.get("a-web"), after.get("a-db") === before.get("a-db")]).toEqual([
    true,
    false,
  ]);
});

test("the statistics of a stack's edges are summed", () => {
  const folding = folded(containers("a-w-1:py>a-db a-w-2:py>a-db a-w-3:py>a-db a-db:pg"));
  const stats = (open: number, sent: number | null) => ({
    ports: [open, 80],
    open,
    sent,
    received: null,
    confirmed: open > 1,
    fading: true,
    stale: null,
  });
  const sums = finish(
    foldStats(
      new Map([
        [edgeKey("a-w-1", "a-db"), stats(1, 10)],
        [edgeKey("a-w-2", "a-db"), stats(2, null)],
      ]),
      folding,
    ),
  );
  expect([...sums]).toEqual([
    [
      edgeKey(folding.standIns.get("a-w-1") ?? "", "a-db"),
      { ports: [1, 2, 80], open: 3, sent: 10, received: null, confirmed: true, fading: true, stale: null },
    ],
  ]);
});

test("nodes are grouped by what the peer knows of them", () => {
  const labelled = (plain: NodeSummary, labels: Record<string, string>): NodeSummary => ({
    ...plain,
    labels: Object.entries(labels).map(([name, value]) => ({ name, value })),
  });
  const unlabelled = node("api", {
    metadata: [
      { id: "compose_project", value: "shop" },
      { id: "docker_container_networks", value: "back, front" },
    ],
    parents: [
      { id: "node;<container_image>", label: "node", topologyId: "containers-by-image" },
      { id: "tokyo;<host>", label: "tokyo", topologyId: "hosts" },
    ],
  });
  const api = labelled(unlabelled, { team: "red", id: "1" });
  const cases: [string, string][] = [
    ["project", "shop"],
    ["host", "tokyo"],
    ["network", "back"],
    ["image", "node"],
    ["label:team", "red"],
    ["label:other", ""],
    ["none", ""],
    ["unheard-of", ""],
  ];
  for (const [grouping, want] of cases) expect(groupOf(api, grouping), grouping).toBe(want);
  const others = ["red", "blue", "blue"].map((team, i) => labelled(node(`n${i}`), { team, id: `${i + 2}` }));
  expect(finish(groupingChoices(byId([api, ...others])))).toEqual([
    "project",
    "host",
    "network",
    "image",
    "none",
    "label:team",
  ]);
  expect(finish(groupingChoices(byId([node("a")])))).toEqual(["none"]);
});

test("the tag of a node is its host, or its project if the boxes are hosts", () => {
  const nodes = containers("a-w-1:py a-w-2:py a-db:pg b-db:pg");
  nodes.get("a-w-2")?.parents.splice(0, 1, { id: "o", label: "osaka.example.org", topologyId: "hosts" });
  const tags = (grouping: string) =>
    [...finish(fold(nodes, graphOf(nodes), grouping)).shown.values()].map(({ tag }) => tag);
  expect(tags("project")).toEqual(["osaka +1", "tokyo", ""]);
  expect(tags("host")).toEqual(["a", "a", "a", "b"]);
});

test("a stack and its edges inherit the marks of their members", () => {
  const nodes = containers("a-w-1:py>a-db a-w-2:py>a-db a-db:pg");
  const folding = folded(nodes);
  const stack = folding.standIns.get("a-w-1") ?? "";
  const cases: [string, string | undefined, string | undefined][] = [
    // marks of the members, mark of the stack, mark of its edge
    ["a-db:new unknown:new unknown>a-db:new", undefined, undefined],
    ["a-w-1:new a-w-2:new a-w-1>a-db:new a-w-2>a-db:new", "new", "new"],
    ["a-w-2:gone a-w-2>a-db:gone", "changed", "changed"],
    ["a-w-1:new a-w-2:gone a-w-1>a-db:new a-w-2>a-db:gone", "changed", "changed"],
    ["a-w-1>a-db:missing", undefined, "missing"],
    ["a-w-1>a-db:missing a-w-2>a-db:new", undefined, "missing"],
  ];
  for (const [text, ofStack, ofEdge] of cases) {
    const marks = finish(foldMarks(marksOf(text), folding, graphOf(nodes)));
    expect([marks.nodes.get(stack), marks.edges.get(edgeKey(stack, "a-db"))], text).toEqual([
      ofStack,
      ofEdge,
    ]);
  }
});
