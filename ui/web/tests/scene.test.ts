import { expect, test } from "vitest";
import { fit, reveal, toMap, toScreen, zoomAt, type Camera, type Viewport } from "../src/map/scene/camera";
import { directCurve, distanceTo, endDirection, loopCurve, sample } from "../src/map/layout/curve";
import { FOOT, NODE_RADIUS } from "../src/map/layout/geometry";
import { edgeKey } from "../src/core/protocol/ids";
import type { LayoutReply } from "../src/map/layout/messages";
import { glyphOf } from "../src/map/appearance/glyphs";
import { weightOfStyle } from "../src/map/appearance/edge-style";
import { buildDrawList } from "../src/map/paint/draw-list";
import { changeLayer } from "../src/map/paint/change-layer";
import { MarkedEdges, pointAlong } from "../src/map/paint/marked-edges";
import { NO_FOCUS } from "../src/map/scene/focus";
import { Scene } from "../src/map/scene/scene";
import { outlineOf } from "../src/map/appearance/shapes";
import { cameraAt, spotOf } from "../src/map/view/spot";
import { shapePath } from "../src/map/appearance/svg";
import { listedNodes } from "../src/core/model/graph";
import { byId, chain, marksOf, node, finish, graphOf } from "./fixtures";

const VIEWPORT: Viewport = { width: 1000, height: 600, covered: 200 };

test("zooming keeps the map position under the pointer", () => {
  const camera: Camera = { x: 30, y: -20, zoom: 0.7 };
  for (const anchor of [
    { x: 10, y: 20 },
    { x: 900, y: 500 },
  ]) {
    const before = toMap(camera, VIEWPORT, anchor);
    for (const factor of [0.01, 0.5, 2, 100]) {
      const after = toScreen(zoomAt(camera, VIEWPORT, anchor, factor), VIEWPORT, before);
      expect(after.x).toBeCloseTo(anchor.x);
      expect(after.y).toBeCloseTo(anchor.y);
    }
  }
});

test("a fitted map is inside the free part of the screen", () => {
  for (const bounds of [
    { left: 0, top: 0, right: 0, bottom: 0 },
    { left: -900, top: 50, right: 4000, bottom: 900 },
  ]) {
    const camera = fit(bounds, VIEWPORT);
    const low = toScreen(camera, VIEWPORT, { x: bounds.left, y: bounds.top });
    const high = toScreen(camera, VIEWPORT, { x: bounds.right, y: bounds.bottom });
    expect(low.x).toBeGreaterThan(15);
    expect(high.x).toBeLessThan(785);
    expect(low.y, "below the row of problems").toBeGreaterThan(44);
    expect(high.y).toBeLessThan(550);
  }
});

test("the camera moves only if the point is not visible", () => {
  const camera: Camera = { x: 0, y: 0, zoom: 1 };
  expect(reveal(camera, VIEWPORT, { x: 50, y: 10 }, 60)).toEqual(camera);
  const hidden = reveal(camera, VIEWPORT, { x: 500, y: 0 }, 60);
  expect(toScreen(hidden, VIEWPORT, { x: 500, y: 0 }).x).toBeCloseTo(740);
});

test("a spot names the zoom and the node in the middle, and works with another layout", () => {
  const items = (x: number) => new Map(["a", "b~c"].map((id, i) => [id, { to: { x: x * i, y: 0 } }]));
  const spot = spotOf({ x: 90, y: 20, zoom: 0.5 }, items(100));
  expect(cameraAt(spot, items(700))).toEqual({ x: 700, y: 0, zoom: 0.5 });
  for (const invalid of ["", "a", "~a", "0~a", "1e9~a", "1~unknown"])
    expect(cameraAt(invalid, items(100)), invalid).toBeUndefined();
});

test("an edge ends at the side of the server that faces the client", () => {
  const cases: [string, { x: number; y: number }, [number, number]][] = [
    ["below", { x: 0, y: 200 }, [0, 1]],
    ["far below", { x: 300, y: 200 }, [0, 1]],
    ["above", { x: 0, y: -200 }, [0, -1]],
    ["right", { x: 200, y: 0 }, [1, 0]],
    ["left", { x: -200, y: 10 }, [-1, 0]],
    ["the same place", { x: 0, y: 0 }, [1, 0]],
  ];
  for (const [what, to, [dx, dy]] of cases) {
    const curve = directCurve({ x: 0, y: 0 }, to);
    expect([...curve].every(Number.isFinite), what).toBe(true);
    if (what === "the same place") continue;
    expect(endDirection(curve).x, what).toBeCloseTo(dx);
    expect(endDirection(curve).y, what).toBeCloseTo(dy);
  }
  const [one, other] = [
    directCurve({ x: 0, y: 0 }, { x: 0, y: 200 }),
    directCurve({ x: 0, y: 200 }, { x: 0, y: 0 }),
  ];
  expect(one[0], "edges in both directions are side by side").not.toBe(other[0]);
});

test("a node that connects to itself has a loop outside its shape", () => {
  const { edges } = sceneOf("a>a a>b");
  expect(edges.map(({ from, to }) => `${from.id}>${to.id}`)).toEqual(["a>b", "a>a"]);
  const curve = loopCurve({ x: 100, y: 50 });
  expect(edges[1]?.curve.length).toBe(curve.length);
  expect(endDirection(curve).x).toBeLessThan(-0.9);
  for (let i = 0; i + 1 < curve.length; i += 2)
    expect(Math.hypot((curve[i] ?? 0) - 100, (curve[i + 1] ?? 0) - 50)).toBeGreaterThan(NODE_RADIUS);
});

function sceneOf(text: string): Scene {
  const nodes = byId(chain(text));
  const graph = graphOf(nodes);
  const ids = [...nodes.keys()];
  const edges = ids.flatMap((id) => graph.of(id).servers.map((to): [string, string] => [id, to]));
  const scene = new Scene();
  const xy = Float64Array.from(ids.flatMap((_, i) => [i * 150, i * 140]));
  finish(scene.place(ids.map(unboxed), edges, replyWith(xy), nodes, graph));
  return scene;
}

const unboxed = (id: string) => ({ id, box: "", width: 100 });

function replyWith(xy: Float64Array): LayoutReply {
  return {
    layout: "t",
    xy,
    areas: [],
    removed: { places: [], areas: [] },
    curves: [],
    isDraft: false,
    fresh: true,
    gain: 1,
  };
}

test("a marked edge is drawn once, also if the graph does not have it", () => {
  const scene = sceneOf("a>b b>c");
  const marks = marksOf("a>b:new c>a:missing c>unknown:missing");
  scene.setChanges(changeLayer(marks));
  const marked = new MarkedEdges(marks.edges).on(scene);
  expect(marked.map(({ from, to, mark }) => `${from.id}>${to.id}:${mark}`)).toEqual([
    "a>b:new",
    "c>a:missing",
  ]);
  expect(marked[0]?.curve, "an edge of the graph keeps its curve").toBe(scene.edges[0]?.curve);
  scene.reducedMotion = true;
  scene.tick(0);
  const { edges } = buildDrawList(scene, { x: 150, y: 140, zoom: 1 }, VIEWPORT);
  expect(edges.flatMap((group) => group.edges.map(({ key }) => key))).toEqual([edgeKey("b", "c")]);
});

test("a missing edge goes around the node between its ends, and follows a dragged end", () => {
  const scene = sceneOf("a>b b>c");
  const [a, b, c] = scene.items.values();
  if (!a || !b || !c) throw new Error("the scene lacks a node");
  const edges = new MarkedEdges(marksOf("a>c:missing").edges);
  const curve = (): Float64Array => edges.on(scene)[0]?.curve ?? directCurve(a, c);
  expect(distanceTo(directCurve(a, c), b.x, b.y, 1000)).toBeLessThan(NODE_RADIUS);
  expect(distanceTo(curve(), b.x, b.y, 1000)).toBeGreaterThan(NODE_RADIUS);
  scene.drag(c, { x: -500, y: 0 });
  expect(pointAlong(curve(), 0.5).x).toBeCloseTo(-250, -1);
});

test("a node that is gone is pale until the marks are removed", () => {
  const scene = sceneOf("a>b");
  const pale = (): string[] =>
    [...scene.items.values()].filter(({ shadeTo }) => shadeTo < 1).map(({ id }) => id);
  scene.setChanges(changeLayer(marksOf("a:gone b:new")));
  expect(pale()).toEqual(["a"]);
  scene.setChanges(null);
  expect(pale()).toEqual([]);
});

test("a focused node and its neighbours are highlighted", () => {
  const scene = sceneOf("a>b b>c c>d");
  const shades = (): string =>
    [...scene.items.values()].map((item) => (item.shadeTo === 1 ? item.id : "-")).join("");
  const cases: [Partial<typeof NO_FOCUS>, string][] = [
    [{}, "abcd"],
    [{ hover: "a" }, "ab--"],
    [{ selected: "c" }, "-bcd"],
    [{ selected: "d", hover: "a" }, "abcd"],
    [{ selected: "a", hops: 2 }, "abc-"],
    [{ selected: "b", path: ["b", "c", "d"] }, "-bcd"],
    [{ found: new Set() }, "abcd"],
    [{ found: new Set(["b"]) }, "-b--"],
    [{ hover: "nobody" }, "abcd"],
  ];
  for (const [focus, want] of cases) {
    scene.setFocus({ ...NO_FOCUS, ...focus });
    expect(shades(), JSON.stringify(focus)).toBe(want);
  }
});

test("a new node has a mark for a minute", () => {
  const scene = sceneOf("a>b");
  const nodes = byId(chain("a>b b>c"));
  const ids = [...nodes.keys()];
  scene.setClock(1000);
  scene.newIds = new Set(["c"]);
  finish(scene.place(ids.map(unboxed), [], replyWith(new Float64Array(6)), nodes, graphOf(nodes)));
  const marked = () =>
    [...scene.items.values()].filter((item) => item.newSinceMs !== null).map(({ id }) => id);
  expect(marked()).toEqual(["c"]);
  expect(scene.setClock(60_000)).toBe(false);
  expect(scene.setClock(62_000)).toBe(true);
  expect(marked()).toEqual([]);
});

test("a removed node fades out and is then deleted", () => {
  const scene = sceneOf("a>b");
  scene.tick(0);
  for (let ms = 100; ms <= 500; ms += 100) scene.tick(ms);
  const left = byId(chain("a"));
  finish(scene.place([unboxed("a")], [], replyWith(Float64Array.of(0, 0)), left, graphOf(left)));
  expect(scene.items.get("b")?.gone).toBe(true);
  expect(scene.hit({ x: 150, y: 140 }, 0)).toBeNull();
  for (let ms = 600; ms <= 4000; ms += 100) scene.tick(ms);
  expect([...scene.items.keys()]).toEqual(["a"]);
});

test("zooming out reduces the detail, and nodes outside the screen are skipped", () => {
  const scene = sceneOf("a>b b>c");
  const at = (zoom: number, x = 150): string => {
    const drawList = buildDrawList(scene, { x, y: 140, zoom }, { width: 800, height: 600, covered: 0 });
    return `${drawList.detail} ${drawList.nodes.length} ${drawList.labels.length} ${drawList.arrows}`;
  };
  expect(at(1)).toBe("shapes 3 3 true");
  expect(at(0.25)).toBe("sprites 3 3 false");
  expect(at(0.1)).toBe("dots 3 3 false");
  expect(at(1, 9000)).toBe("shapes 0 0 true");
});

test("a box that has only the reserved places of absent nodes is not drawn", () => {
  const nodes = byId(chain("a>b"));
  const placed = ["a", "absent", "b", "also absent"].map((id, i) => ({
    id,
    box: i < 3 ? "=one" : "=two",
    width: 100,
  }));
  const areas = ["=one", "=two"].map((box) => ({ box, bounds: { left: 0, right: 1, top: 0, bottom: 1 } }));
  const scene = new Scene();
  finish(scene.place(placed, [], { ...replyWith(new Float64Array(8)), areas }, nodes, graphOf(nodes)));
  expect([[...scene.items.keys()], scene.areas.map(({ title }) => title)]).toEqual([["a", "b"], ["one"]]);
});

test("edges of stale nodes are drawn separately, and labels change only with the age", () => {
  const scene = sceneOf("a>b b>c");
  const stale = byId([
    ...chain("a>b b>c").filter(({ id }) => id !== "c"),
    node("c", { labelMinor: "osaka", stale: { state: "suspect", since: "1970-01-01T00:00:10Z" } }),
  ]);
  for (let ms = 0; ms <= 500; ms += 100) scene.tick(ms);
  scene.setClock(15_000);
  finish(scene.refresh(stale));
  const drawList = buildDrawList(scene, { x: 150, y: 140, zoom: 1 }, { width: 800, height: 600, covered: 0 });
  const names = (edges: readonly { from: { id: string }; to: { id: string } }[]): string[] =>
    edges.map(({ from, to }) => `${from.id}>${to.id}`);
  expect([names(drawList.edges.flatMap((group) => group.edges)), names(drawList.staleEdges)]).toEqual([
    ["a>b"],
    ["b>c"],
  ]);
  expect(scene.items.get("c")?.status.minor).toBe("5 s ago");
  expect([15_400, 16_000, 16_900, 80_000, 110_000].map((ms) => scene.setClock(ms))).toEqual([
    false,
    true,
    false,
    true,
    false,
  ]);
  expect(scene.items.get("c")?.status.minor).toBe("1 min ago");
});

test("a node is found at its position", () => {
  const scene = sceneOf("a>b b>c");
  const cases: [number, number, string | undefined][] = [
    [0, 0, "a"],
    [150, 160, "b"],
    [75, 70, undefined],
    [-18, 10, "a"],
  ];
  for (const [x, y, want] of cases) expect(scene.hit({ x, y }, 2)?.id, `${x},${y}`).toBe(want);
});

test("the distance to a curve is that to its nearest point", () => {
  const curve = directCurve({ x: 0, y: 0 }, { x: 300, y: 280 });
  for (const { x, y } of sample(curve)) expect(distanceTo(curve, x, y, 6)).toBeLessThan(0.001);
  const cases: [number, number, number, boolean][] = [
    [0, 100, 30, true],
    [0, 100, 1, false],
    [300, 100, 6, false],
    [9000, 9000, 6, false],
  ];
  for (const [x, y, within, want] of cases)
    expect(Number.isFinite(distanceTo(curve, x, y, within)), `${x},${y}`).toBe(want);
  const straight = directCurve({ x: 0, y: 0 }, { x: 0, y: 400 });
  expect(distanceTo(straight, 5, 200, 10)).toBeCloseTo(5);
  expect(distanceTo(straight, 0, 0, 60), "distance to the start").toBeCloseTo(FOOT);
});

test("the nearest edge is found along its line", () => {
  const scene = sceneOf("a>b b>c a>c c>c");
  const at = (x: number, y: number, reach: number): string | undefined => {
    const edge = scene.hitEdge({ x, y }, reach, () => true);
    return edge ? `${edge.from.id}>${edge.to.id}` : undefined;
  };
  for (const edge of scene.edges) {
    const points = sample(edge.curve);
    const middle = points[points.length >> 1] ?? { x: 0, y: 0 };
    expect(at(middle.x, middle.y, 6)).toBe(`${edge.from.id}>${edge.to.id}`);
  }
  expect(at(0, 260, 6), "not near any edge").toBeUndefined();
  expect(at(-200, 60, 6)).toBeUndefined();
  expect(
    scene.hitEdge({ x: 75, y: 70 }, 60, () => false),
    "no edge is drawn",
  ).toBeNull();
});

test("a focused edge is highlighted with its two ends", () => {
  const scene = sceneOf("a>b b>c c>d");
  const shades = (): string =>
    [...scene.items.values()].map((item) => (item.shadeTo === 1 ? item.id : "-")).join("");
  const highlighted = (): string[] =>
    scene.edges.filter((edge) => scene.isHighlighted(edge)).map(({ to }) => to.id);
  const [ab, cd] = [edgeKey("a", "b"), edgeKey("c", "d")];
  const cases: [Partial<typeof NO_FOCUS>, string, string[]][] = [
    [{ hoverEdge: ab }, "abcd", ["b"]],
    [{ selectedEdge: ab }, "ab--", ["b"]],
    [{ selectedEdge: ab, hoverEdge: cd }, "ab--", ["b", "d"]],
    [{ selectedEdge: ab, hover: "d" }, "abcd", ["b", "d"]],
    [{ selectedEdge: edgeKey("a", "x"), hoverEdge: "" }, "abcd", []],
  ];
  for (const [focus, shade, edges] of cases) {
    scene.setFocus({ ...NO_FOCUS, ...focus });
    expect([shades(), highlighted()], JSON.stringify(focus)).toEqual([shade, edges]);
  }
});

test("edge statistics change only the style of edges", () => {
  const scene = sceneOf("a>b b>c");
  for (let ms = 0; ms <= 500; ms += 100) scene.tick(ms);
  const places = (): string => JSON.stringify([...scene.items.values()].map(({ x, y, to }) => [x, y, to]));
  const weights = (): string[] =>
    buildDrawList(scene, { x: 150, y: 140, zoom: 1 }, { width: 800, height: 600, covered: 0 }).edges.map(
      ({ style, edges }) => `${weightOfStyle(style)}: ${edges.map(({ to }) => to.id).join("")}`,
    );
  const before = places();
  const edgeStats = (open: number) =>
    new Map([
      [edgeKey("a", "b"), { open, sent: null, received: null, confirmed: true, fading: false, stale: null }],
    ]);
  expect(weights()).toEqual(["0: bc"]);
  expect(finish(scene.setEdgeStats(edgeStats(500), "plain")), "plain lines all have one style").toBe(false);
  expect(finish(scene.setEdgeStats(edgeStats(500), "connections"))).toBe(true);
  expect(weights(), "the heaviest is drawn last, on top").toEqual(["0: c", "3: b"]);
  expect(finish(scene.setEdgeStats(edgeStats(600), "connections")), "the weight is the same").toBe(false);
  expect(finish(scene.setEdgeStats(new Map(), "connections"))).toBe(true);
  expect(weights()).toEqual(["0: bc"]);
  expect(places()).toBe(before);
});

test("the number of thick edges is limited to the heaviest ones", () => {
  const scene = sceneOf(Array.from({ length: 400 }, (_, i) => `a${i}>b${i}`).join(" "));
  for (let ms = 0; ms <= 500; ms += 100) scene.tick(ms);
  const thickFrom = (openOf: (i: number) => number): number => {
    const edgeStats = scene.edges.map(
      ({ key }, i) =>
        [
          key,
          { open: openOf(i), sent: null, received: null, confirmed: true, fading: false, stale: null },
        ] as const,
    );
    finish(scene.setEdgeStats(new Map(edgeStats), "connections"));
    const camera = { x: 60_000, y: 56_000, zoom: 0.006 };
    return buildDrawList(scene, camera, { width: 1000, height: 1000, covered: 0 }).thickFrom;
  };
  const cases: [string, (i: number) => number, number][] = [
    ["ten edges are heavier", (i) => (i < 10 ? 20 : 1), 2],
    ["all edges have the highest weight", () => 5000, 5],
    ["half of the edges are heavier", (i) => (i < 200 ? 5000 : 20), 3],
  ];
  for (const [what, openOf, want] of cases) expect(thickFrom(openOf), what).toBe(want);
});

test("a known service has its own glyph, and an unknown one has an arrow", () => {
  const outside = glyphOf("cloud", false, true);
  expect(glyphOf("cloud", false, true, "unheard-of")).toBe(outside);
  expect(glyphOf("cloud", false, true, "constructor")).toBe(outside);
  const icons =
    "ai balancer cache cdn certificate chat cloud code database identity mail monitoring packages payment queue registry storage time".split(
      " ",
    );
  const marks = icons.map((icon) => glyphOf("cloud", false, true, icon));
  expect(new Set(marks.map((mark) => JSON.stringify(mark))).size).toBe(icons.length);
  for (const [i, mark] of marks.entries())
    expect(mark.flat(2).every((at) => Math.abs(at) <= 1.01) && mark !== outside, icons[i]).toBe(true);
});

test("every shape has an outline, and unknown shapes are circles", () => {
  for (const name of [
    "circle",
    "square",
    "triangle",
    "pentagon",
    "hexagon",
    "heptagon",
    "octagon",
    "cloud",
    "cylinder",
    "sheet",
  ]) {
    expect(outlineOf(name).shape).toBe(name);
    expect(shapePath(outlineOf(name).shape, 10).outline, name).toMatch(/^M.*Z$/);
  }
  expect(outlineOf("dottedcylinder")).toEqual({ shape: "cylinder", dotted: true });
  for (const name of ["", "__proto__", "constructor", "blob"])
    expect(outlineOf(name).shape, name).toBe("circle");
});

test("the graph separates loops, and ignores duplicate edges and unknown nodes", () => {
  const graph = graphOf(byId([node("a", { adjacency: ["a", "b", "b", "nobody"] }), node("b")]));
  expect(graph.edgeCount).toBe(2);
  expect([...graph.loops]).toEqual(["a"]);
  expect(graph.of("b")).toEqual({ servers: [], clients: ["a"] });
  expect([...graph.neighbourhood("a")]).toEqual(["a", "b"]);
  expect(graph.of("nobody")).toEqual({ servers: [], clients: [] });
});

test("a path follows the direction of the edges if it can", () => {
  const graph = graphOf(byId(chain("web>api api>queue queue>db watch>web watch>db cron>db lone")));
  const cases = [
    ["web", "db", "web api queue db"],
    ["db", "web", "db queue api web"],
    ["queue", "cron", "queue db cron"],
    ["web", "web", "web"],
    ["web", "lone", ""],
    ["web", "nobody", ""],
  ] as const;
  for (const [from, to, want] of cases) expect(graph.path(from, to).join(" "), `${from} to ${to}`).toBe(want);
});

test("the history of a node has two minutes of its CPU usage", () => {
  const scene = sceneOf("a");
  for (let second = 1; second <= 200; second++) {
    finish(scene.refresh(byId([node("a", { metrics: [{ id: "cpu", label: "CPU", value: second }] })])));
    scene.setClock(second * 1000);
    scene.sample();
  }
  expect(scene.items.get("a")?.history).toEqual(Array.from({ length: 24 }, (_, i) => 85 + 5 * i));
});

test("the list of nodes prefers search results and well-connected nodes", () => {
  const nodes = byId(chain("hub>a hub>b hub>c lone"));
  const graph = graphOf(nodes);
  expect(listedNodes(nodes, graph, null, 3).map(({ id }) => id)).toEqual(["a", "b", "hub"]);
  expect(listedNodes(nodes, graph, new Set(["lone"]), 2).map(({ id }) => id)).toEqual(["hub", "lone"]);
});

test("a layout does not move the node that the user is dragging", () => {
  const nodes = byId(chain("a>b"));
  const scene = new Scene();
  const reply = { ...replyWith(Float64Array.of(0, 0, 0, 200)), curves: [new Float64Array(8)] };
  const place = (): void =>
    finish(scene.place(["a", "b"].map(unboxed), [["a", "b"]], reply, nodes, graphOf(nodes)));
  place();
  const item = scene.items.get("a");
  if (item) scene.drag(item, { x: 300, y: 0 });
  place();
  expect(item?.to).toEqual({ x: 300, y: 0 });
  expect(scene.edges.map(({ route }) => route)).toEqual([undefined]);
});
