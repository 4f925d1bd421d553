import { expect, test, vi } from "vitest";
import { arrange, ASPECT } from "../src/map/layout/arrange";
import type { Area } from "../src/map/layout/boxes";
import { boxTitled, FREE, LEFT, RIGHT } from "../src/core/overview/box-names";
import {
  cellAt,
  contains,
  indexGraph,
  LAYER_PITCH,
  overlap,
  StepCounter,
  type Bounds,
  type IndexGraph,
  type LayoutNode,
  type Point,
} from "../src/map/layout/geometry";
import { isotonic } from "../src/map/layout/coordinates";
import { storedLayout, storeLayout } from "../src/map/layout/memory";
import { LayoutService, type LayoutRequest } from "../src/map/layout/messages";
import { EMPTY_LAYOUT, moved, place, REMEMBERED_MAX, tidy, type Layout } from "../src/map/layout/place";
import { seededRandom } from "./fixtures";

type Edge = [string, string];

function graph(text: string): IndexGraph {
  const edges: Edge[] = [];
  const ids = new Set<string>();
  for (const term of text.split(" ").filter((part) => part !== "")) {
    const [from = "", to] = term.split(">");
    ids.add(from);
    if (to) ids.add(to);
    if (to) edges.push([from, to]);
  }
  return indexOf([...ids], edges);
}

const WIDTH = 90;

/** The part of an id before a slash is the name of its box: `shop/api`. */
function layoutNode(id: string): LayoutNode {
  const [box = "", name] = id.split("/");
  return {
    id,
    sort: "",
    name: id.replace(/#.*/, ""),
    box: name === undefined ? FREE : boxTitled(box),
    width: WIDTH,
  };
}

function indexOf(ids: readonly string[], edges: readonly Edge[]): IndexGraph {
  return indexGraph(ids.map(layoutNode), edges);
}

/** `count` nodes in groups of about 20, with a few edges between the groups. */
function apps(count: number, seed: number): { ids: string[]; edges: Edge[] } {
  const roll = seededRandom(seed);
  const ids = Array.from({ length: count }, (_, i) => `n${i}`);
  const edges: Edge[] = [];
  for (let i = 1; i < count; i++) {
    const near = i - 1 - Math.floor(roll() * Math.min(i, 12));
    if (i % 20 !== 0) edges.push([`n${near}`, `n${i}`]);
    if (roll() < 0.05) edges.push([`n${Math.floor(roll() * count)}`, `n${i}`]);
  }
  return { ids, edges };
}

function at(placed: Layout, id: string): Point {
  const point = placed.at.get(id);
  if (!point) throw new Error(`${id} has no place`);
  return point;
}

function overlaps(areas: readonly Bounds[]): number {
  return areas.reduce((sum, a, i) => sum + areas.slice(i + 1).filter((b) => overlap(a, b)).length, 0);
}

function tooClose(points: readonly Point[]): number {
  return overlaps(points.map((point) => cellAt(point, WIDTH)));
}

/** Problems of the borders: overlaps, nodes outside of their box, and nodes inside of another one. */
function problems(placed: Layout): string[] {
  const bad = overlaps(placed.areas.map(({ bounds }) => bounds)) > 0 ? ["borders overlap"] : [];
  for (const id of placed.shown) {
    const cell = cellAt(at(placed, id), WIDTH);
    const { box } = layoutNode(id);
    const own = placed.areas.filter((area: Area) => area.box === box && contains(area.bounds, cell));
    const foreign = placed.areas.filter((area: Area) => area.box !== box && overlap(area.bounds, cell));
    if (own.length !== (box === FREE ? 0 : 1)) bad.push(`${id} is in ${own.length} borders of its box`);
    if (foreign.length > 0) bad.push(`${id} is in a foreign box`);
  }
  return bad;
}

test("a chain is a vertical line", () => {
  const placed = tidy(graph("client>web web>api api>redis"));
  const points = ["client", "web", "api", "redis"].map((id) => at(placed, id));
  expect(new Set(points.map(({ x }) => Math.round(x))).size).toBe(1);
  expect(points.slice(1).map(({ y }, i) => y - (points[i]?.y ?? 0))).toEqual([
    LAYER_PITCH,
    LAYER_PITCH,
    LAYER_PITCH,
  ]);
});

test("clients are above servers, and a parent is centred above its children", () => {
  const cases: [string, string, [string, string][]][] = [
    [
      "a tree",
      "a>b a>c",
      [
        ["a", "b"],
        ["a", "c"],
      ],
    ],
    [
      "a diamond",
      "a>b a>c b>d c>d",
      [
        ["a", "b"],
        ["b", "d"],
        ["c", "d"],
      ],
    ],
    [
      "a long edge",
      "a>b b>c a>c",
      [
        ["a", "b"],
        ["b", "c"],
      ],
    ],
    [
      "a cycle",
      "a>b b>c c>a x>a",
      [
        ["x", "a"],
        ["a", "b"],
        ["b", "c"],
      ],
    ],
    [
      "two components",
      "a>b c>d",
      [
        ["a", "b"],
        ["c", "d"],
      ],
    ],
    ["a late source", "a>b b>c x>c", [["x", "c"]]],
  ];
  for (const [what, text, above] of cases) {
    const placed = tidy(graph(text));
    for (const [upper, lower] of above)
      expect(at(placed, lower).y - at(placed, upper).y, `${what}: ${upper}>${lower}`).toBeGreaterThan(
        LAYER_PITCH / 2,
      );
  }
  const tree = tidy(graph("a>b a>c"));
  expect(at(tree, "a").x).toBeCloseTo((at(tree, "b").x + at(tree, "c").x) / 2);
});

test("no two nodes overlap", () => {
  const star = Array.from({ length: 60 }, (_, i) => `hub>leaf${i}`).join(" ");
  const isolated = Array.from({ length: 30 }, (_, i) => `i${i}`).join(" ");
  for (const text of ["", "a", "a b c", star, isolated, `${star} ${isolated} x>y`, "a>a"]) {
    expect(tooClose(arrange(graph(text)).points), text.slice(0, 40)).toBe(0);
  }
  const { ids, edges } = apps(400, 1);
  expect(tooClose(arrange(indexOf(ids, edges)).points)).toBe(0);
});

test("the layout does not depend on the order of the input", () => {
  const { ids, edges } = apps(120, 2);
  const shuffled = indexOf([...ids].reverse(), [...edges, ...edges].reverse());
  expect(arrange(shuffled)).toEqual(arrange(indexOf(ids, edges)));
});

test("fifty random diffs move no existing node, and no nodes overlap", () => {
  for (const seed of [1, 2, 3]) {
    const roll = seededRandom(seed);
    const { ids: start, edges: links } = apps(80, seed);
    let ids = [...start];
    let edges = [...links];
    let placed = place(EMPTY_LAYOUT, indexOf(ids, edges));
    for (let step = 0; step < 50; step++) {
      const before = placed;
      const kept = ids.filter(() => roll() > 0.04);
      const fresh = Array.from({ length: Math.floor(roll() * 5) }, (_, i) => `s${step}-${i}`);
      const pick = (): string => kept[Math.floor(roll() * kept.length)] ?? "";
      edges.push(
        ...fresh.filter(() => roll() < 0.7).map((id): Edge => (roll() < 0.5 ? [id, pick()] : [pick(), id])),
      );
      ids = [...kept, ...fresh];
      edges = edges.filter(([from, to]) => ids.includes(from) && ids.includes(to));
      placed = place(before, indexOf(ids, edges));
      for (const id of kept)
        expect(at(placed, id), `seed ${seed}, step ${step}, ${id}`).toEqual(at(before, id));
      expect(tooClose(ids.map((id) => at(placed, id))), `seed ${seed}, step ${step}`).toBe(0);
    }
  }
});

test("nodes are inside the border of their box, also after updates", () => {
  const roll = seededRandom(4);
  const boxes = ["shop", "blog", "mail", "wiki"];
  let ids = boxes.flatMap((box) =>
    Array.from({ length: 3 + Math.floor(roll() * 8) }, (_, i) => `${box}/${i}`),
  );
  ids.push("lone", "other");
  const edgesOf = (all: readonly string[]): Edge[] =>
    all.flatMap((id, i): Edge[] => {
      const [earlier] = all.slice(0, i).filter((one) => one.split("/")[0] === id.split("/")[0]);
      return [
        ...(earlier ? [[earlier, id] as Edge] : []),
        ...(i % 5 === 0 && i > 0 ? [[all[0] ?? "", id] as Edge] : []),
      ];
    });
  let placed = tidy(indexOf(ids, edgesOf(ids)));
  expect(problems(placed)).toEqual([]);
  for (let step = 0; step < 40; step++) {
    const before = placed;
    const kept = ids.filter(() => roll() > 0.05);
    const box = roll() < 0.2 ? `new${step}` : (boxes[step % boxes.length] ?? "");
    ids = [...kept, ...Array.from({ length: Math.floor(roll() * 4) }, (_, i) => `${box}/s${step}-${i}`)];
    placed = place(before, indexOf(ids, edgesOf(ids)));
    for (const id of kept) expect(at(placed, id), `step ${step}, ${id}`).toEqual(at(before, id));
    expect(problems(placed), `step ${step}`).toEqual([]);
    expect(tooClose(ids.map((id) => at(placed, id))), `step ${step}`).toBe(0);
  }
});

test("clients outside the cluster are at the left, servers at the right", () => {
  const sides = new Map([
    ["in", LEFT],
    ["out", RIGHT],
  ]);
  const nodes = ["in", "a", "b", "out"].map((id) => ({ ...layoutNode(id), box: sides.get(id) ?? FREE }));
  const placed = tidy(
    indexGraph(nodes, [
      ["in", "a"],
      ["a", "b"],
      ["b", "out"],
    ]),
  );
  expect(at(placed, "in").x).toBeLessThan(at(placed, "a").x - WIDTH);
  expect(at(placed, "out").x).toBeGreaterThan(at(placed, "b").x + WIDTH);
});

test("on a high screen, new servers outside the cluster are below the map", () => {
  const withServers = (...servers: string[]): IndexGraph =>
    indexGraph(
      [...["a", "b"].map(layoutNode), ...servers.map((id) => ({ ...layoutNode(id), box: RIGHT }))],
      ["b", ...servers].map((id): Edge => ["a", id]),
    );
  const first = place(tidy(withServers(), 0.5), withServers("s3"), 0.5);
  const second = place(first, withServers("s3", "mail"), 0.5);
  for (const id of ["s3", "mail"]) expect(at(second, id).y, id).toBeGreaterThan(at(second, "b").y + WIDTH);
});

test("a new node is near its neighbours: below clients, above servers", () => {
  const before = tidy(graph("a>b b>c"));
  const placed = place(before, graph("a>b b>c a>new old>b"));
  expect(at(placed, "new").y).toBeGreaterThan(at(placed, "a").y);
  expect(Math.abs(at(placed, "new").x - at(placed, "a").x)).toBeLessThanOrEqual(3 * WIDTH);
  expect(at(placed, "old").y).toBeLessThan(at(placed, "b").y);
});

test("a node that comes back gets its old place", () => {
  const full = tidy(graph("a>b a>c a>d"));
  const without = place(full, graph("a>b a>d"));
  expect(at(place(without, graph("a>b a>c a>d")), "c")).toEqual(at(full, "c"));
});

test("a recreated node gets the place of its predecessor, with its box", () => {
  const full = tidy(graph("shop/web#1>shop/api#1 blog/web#1"));
  const replaced = place(full, graph("shop/web#1>shop/api#2 blog/web#1"));
  expect(at(replaced, "shop/api#2")).toEqual(at(full, "shop/api#1"));
  const stopped = place(full, graph("blog/web#1"));
  expect(stopped.areas.map(({ box }) => box)).toEqual([boxTitled("blog")]);
  const restarted = place(stopped, graph("shop/web#3>shop/api#3 blog/web#1"));
  expect(at(restarted, "shop/web#3")).toEqual(at(full, "shop/web#1"));
  expect(problems(restarted)).toEqual([]);
});

test("a dragged node gets the nearest free place and keeps it, and no other node moves", () => {
  const nodes = graph("shop/web>shop/api shop/api>shop/db blog/web");
  const full = tidy(nodes);
  const target = at(full, "shop/db");
  const after = moved(full, nodes, "shop/web", target);
  for (const id of ["shop/api", "shop/db", "blog/web"]) expect(at(after, id)).toEqual(at(full, id));
  expect(at(after, "shop/web")).not.toEqual(at(full, "shop/web"));
  expect(Math.hypot(at(after, "shop/web").x - target.x, at(after, "shop/web").y - target.y)).toBeLessThan(
    3 * WIDTH,
  );
  expect(problems(after)).toEqual([]);
  expect(at(place(after, nodes), "shop/web"), "after an update").toEqual(at(after, "shop/web"));
  expect(moved(full, nodes, "unknown", target)).toBe(full);
});

test("the number of remembered places is limited", () => {
  let placed = tidy(graph("stays"));
  for (let round = 0; round < 8; round++) {
    const many = Array.from({ length: 1000 }, (_, i) => `r${round}-${i}`);
    placed = place(placed, indexOf(["stays", ...many], []));
  }
  expect(placed.at.size).toBeLessThanOrEqual(REMEMBERED_MAX + 1001);
});

test("the number of steps grows almost linearly with the graph", () => {
  const steps = (count: number): number => {
    const { ids, edges } = apps(count, 5);
    const counter = new StepCounter();
    arrange(indexOf(ids, edges), ASPECT, counter);
    return counter.steps;
  };
  // The layout goes a fixed number of times over all nodes, edges and virtual vertices. Counting crossings adds a
  // logarithmic factor.
  for (const count of [100, 1000, 5000])
    expect(steps(count) / (count * Math.log2(count)), `${count} nodes`).toBeLessThan(400);
});

test("a small diff needs few steps", () => {
  const { ids, edges } = apps(1000, 6);
  const placed = tidy(indexOf(ids, edges));
  const counter = new StepCounter();
  place(placed, indexOf([...ids, "x", "y"], [...edges, ["n5", "x"], ["y", "n9"]]), ASPECT, counter);
  expect(counter.steps).toBeLessThan(20 * ids.length);
});

test("isotonic regression replaces values in the wrong order by their mean", () => {
  const cases: [number[], number[], number[]][] = [
    [[], [], []],
    [
      [1, 2, 3],
      [1, 1, 1],
      [1, 2, 3],
    ],
    [
      [3, 1],
      [1, 1],
      [2, 2],
    ],
    [
      [3, 1],
      [3, 1],
      [2.5, 2.5],
    ],
    [
      [5, 4, 1, 9],
      [1, 1, 2, 1],
      [2.75, 2.75, 2.75, 9],
    ],
  ];
  for (const [wanted, weights, want] of cases) expect(isotonic(wanted, weights)).toEqual(want);
});

test("the service keeps a layout for each topology and reports new layouts", () => {
  const service = new LayoutService();
  const ask = (layout: string, ids: string[], tidyUp = false) =>
    service.handle({
      layout,
      nodes: ids.map(layoutNode),
      edges: Uint32Array.of(0, 1),
      tidy: tidyUp,
      aspect: ASPECT,
    });
  const first = ask("containers", ["a", "b"]);
  expect(first.fresh).toBe(true);
  expect(ask("hosts", ["x", "y"]).fresh).toBe(true);
  const second = ask("containers", ["a", "b", "c"]);
  expect(second.fresh).toBe(false);
  expect([...second.xy.slice(0, 4)]).toEqual([...first.xy]);
  expect(ask("containers", ["a", "b", "c"], true).fresh).toBe(true);
});

test("after a reload, stopped and recreated nodes come back to their places", () => {
  const entries = new Map<string, string>();
  vi.stubGlobal("document", { baseURI: "http://localhost/" });
  vi.stubGlobal("localStorage", {
    getItem: (key: string) => entries.get(key),
    setItem: (key: string, value: string) => entries.set(key, value),
  });
  /** Each call is a new tab. */
  const open = (ids: string[], more: Partial<LayoutRequest> = {}) => {
    const request = {
      layout: "t",
      nodes: ids.map(layoutNode),
      edges: Uint32Array.of(),
      tidy: false,
      aspect: ASPECT,
    };
    const reply = new LayoutService().handle({ ...request, stored: storedLayout(request), ...more });
    storeLayout(request, reply);
    return [...reply.xy];
  };
  const all = ["shop/a", "shop/b", "shop/c", "blog/d", "blog/e", "f"];
  const first = open(all);
  const dragged = open(all, { dragged: { id: "f", x: 900, y: 600 } });
  expect(dragged).not.toEqual(first);
  open(all.slice(0, 2));
  expect(open(all)).toEqual(dragged);
  expect(open(all.map((id) => `${id}#2`))).toEqual(dragged);
  vi.unstubAllGlobals();
});

test("a new layout is suggested when a row of single nodes becomes a chain", () => {
  const service = new LayoutService();
  const nodes = ["a", "b", "c", "d"].map(layoutNode);
  const ask = (edges: Uint32Array, isTidy: boolean): number =>
    service.handle({ layout: "t", nodes, edges, tidy: isTidy, aspect: ASPECT }).gain;
  ask(new Uint32Array(), false);
  const edges = Uint32Array.of(0, 1, 1, 2, 2, 3);
  expect(ask(edges, false)).toBeGreaterThan(1.35);
  expect(ask(edges, true)).toBe(1);
});

/** Sends a graph to the service. */
function send(service: LayoutService, { nodes, edges }: IndexGraph, counter?: StepCounter) {
  const request = { layout: "", nodes, edges: Uint32Array.from(edges.flat()), tidy: false, aspect: ASPECT };
  return service.handle(request, counter);
}

const SHOP = "shop/web>shop/api shop/api>shop/db shop/api>shop/cache shop/api>shop/queue shop/web>shop/db";
const PROJECTS = `${SHOP} blog/web>blog/db shop/web>blog/web blog/web>shop/cache`;

test("a new node that arrives with its edges is in its box, above its servers", () => {
  const before = tidy(graph(PROJECTS));
  for (const servers of [["shop/api"], ["shop/db"], ["shop/cache", "shop/queue"], ["shop/api", "shop/db"]]) {
    const edges = servers.map((server) => `shop/new>${server}`).join(" ");
    const placed = place(before, graph(`${PROJECTS} ${edges}`));
    for (const server of servers)
      expect(at(placed, server).y - at(placed, "shop/new").y, edges).toBeGreaterThanOrEqual(LAYER_PITCH);
    expect(placed.areas, edges).toHaveLength(before.areas.length);
    expect(problems(placed), edges).toEqual([]);
  }
});

test("a new node stays in its box if there is no room above its server", () => {
  const boxes = Array.from({ length: 24 }, (_, i) => `box${i}`);
  const text = boxes.map((box) => SHOP.replaceAll("shop", box)).join(" ");
  const before = tidy(graph(text));
  for (const box of boxes) {
    const placed = place(before, graph(`${text} ${box}/new>${box}/web`));
    expect(placed.areas, box).toHaveLength(boxes.length);
    expect(problems(placed), box).toEqual([]);
  }
});

test("an update keeps the routes and needs no second layout", () => {
  const service = new LayoutService();
  const [first, second] = [new StepCounter(), new StepCounter()];
  const before = send(service, graph(PROJECTS), first);
  const after = send(service, graph(PROJECTS.replace("blog/web>blog/db", "blog/db")), second);
  for (const curve of after.curves) expect(before.curves).toContain(curve);
  expect(second.steps).toBeLessThan(first.steps / 20);
});
