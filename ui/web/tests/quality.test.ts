import { expect, test } from "vitest";
import { cluster } from "../e2e/synthetic.mjs";
import { LEFT } from "../src/core/overview/box-names";
import { LayoutService } from "../src/map/layout/messages";
import { DEFAULT_GROUPING } from "../src/core/model/grouping";
import { parseNode } from "../src/core/protocol/protocol";
import { dagreCrossings } from "./dagre";
import { byId } from "./fixtures";
import { mapOf, qualityOf, type Quality } from "./map-quality";
import baseline from "./map-quality.json";
import demo from "./maps/demo-50.json";
import shop from "./maps/shop.json";

/** The nodes of each map, in the format of the API. */
const MAPS: Record<string, unknown[]> = {
  "10": cluster(10),
  "20": cluster(20),
  "50": cluster(50),
  "150": cluster(150),
  "300": cluster(300),
  // Recorded from `scope launch --demo 50`, without the fields that the layout does not need.
  "demo 50": demo,
  // Recorded from 40 real containers: `SCOPE_ACCEPT=1 make e2e NAME=shop::`.
  shop,
};

const parsed = (nodes: readonly unknown[]) => byId(nodes.flatMap((raw) => parseNode(raw) ?? []));

test.each(Object.entries(MAPS))(
  "the map %s is readable and has at most one crossing more than dagre",
  (_, nodes) => {
    const map = mapOf(parsed(nodes));
    const now = qualityOf(map);
    expect(now).toMatchObject({ foreign: 0, overlaps: 0 });
    expect(now.filledPercent).toBeGreaterThanOrEqual(55);
    expect(now.crossings).toBeLessThanOrEqual(dagreCrossings(map) + 1);
  },
);

/** `map-quality.json` has the measurements of the maps. If a map gets better, write the new measurements into it. */
test.each(Object.entries<Quality>(baseline.maps))("the map %s is as readable as before", (name, known) => {
  const now = qualityOf(mapOf(parsed(MAPS[name] ?? [])));
  const report = `now ${JSON.stringify(now)}, before ${JSON.stringify(known)}`;
  expect(now.crossings, report).toBeLessThanOrEqual(known.crossings);
  expect(now.detours, report).toBeLessThanOrEqual(known.detours);
  expect(now.length, report).toBeLessThanOrEqual(known.length);
  expect(now.filledPercent, report).toBeGreaterThanOrEqual(known.filledPercent);
  expect(now.zoomPercent, report).toBeGreaterThanOrEqual(known.zoomPercent);
});

test.each([10, 20, 50])(
  "other clusters of %i containers have at most one crossing more than dagre",
  (count) => {
    for (let seed = 1; seed <= 12; seed++) {
      const map = mapOf(parsed(cluster(count, seed)));
      const now = qualityOf(map);
      expect(now, `seed ${seed}`).toMatchObject({ foreign: 0, overlaps: 0 });
      expect(now.crossings, `seed ${seed}`).toBeLessThanOrEqual(dagreCrossings(map) + 1);
    }
  },
);

test("a server outside stays beside its client when another project begins to use it", () => {
  const service = new LayoutService();
  const nodes = parsed(demo);
  const before = mapOf(nodes, DEFAULT_GROUPING, service);
  const named = (name: string) => [...nodes.values()].find(({ label }) => label === name);
  named("blog-wordpress-1")?.adjacency.push(named("api.stripe.com")?.id ?? "");
  const after = mapOf(nodes, DEFAULT_GROUPING, service);
  expect([after.edges.length, after.points]).toEqual([before.edges.length + 1, before.points]);
});

test("on a map of 1,000 containers, no visible edge passes a foreign node or box", () => {
  expect(qualityOf(mapOf(parsed(cluster(1000)))).foreign).toBe(0);
});

test("no edge passes a foreign node or box while a cluster grows", () => {
  const service = new LayoutService();
  for (let count = 20; count <= 60; count++) {
    const map = mapOf(parsed(cluster(count)), DEFAULT_GROUPING, service);
    expect(qualityOf(map).foreign, `${count} containers`).toBe(0);
  }
});

// The shop has no such clients.
test.each(Object.keys(MAPS).filter((name) => name !== "shop"))(
  "in the map %s, clients from outside move nothing else",
  (name) => {
    const all = parsed(MAPS[name] ?? []);
    const inner = new Map([...all].filter(([, { pseudo, adjacency }]) => !pseudo || adjacency.length === 0));
    const [withClients, without] = [all, inner].map((summaries) => {
      const { nodes, points, areas } = mapOf(summaries);
      const { left = 0, top = 0 } = areas[0]?.bounds ?? {};
      return points
        .filter((_, i) => nodes[i]?.box !== LEFT)
        .map(({ x, y }) => [(x - left).toFixed(3), (y - top).toFixed(3)]);
    });
    expect(inner.size).toBeLessThan(all.size);
    expect(withClients).toEqual(without);
  },
);
