import { expect, test } from "vitest";
import { EMPTY_MODEL, nextModel, matching, type MapModel } from "../src/core/overview/map-model";
import { entered } from "../src/core/overview/overview";
import { parseProblems } from "../src/core/protocol/problems";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { IN_TROUBLE } from "../src/core/protocol/search";
import { INITIAL } from "../src/core/model/state";
import { EMPTY_VIEW, type View } from "../src/core/model/url";
import { edgeKey } from "../src/core/protocol/ids";
import type { EdgeStats } from "../src/core/protocol/edges";
import { byId, chain, finish, node } from "./fixtures";

/** `shop/api>shop/db` is a container of the project `shop` with an edge. A name without a project is outside the cluster. */
function containers(text: string, hostOf: (i: number) => string = () => "tokyo"): NodeSummary[] {
  return chain(text).map(({ id, adjacency }, i) => {
    const [project, name] = id.split("/");
    if (name === undefined) return node(id, { adjacency, pseudo: true, shape: "cloud" });
    const service = name.replace(/-\d+$/, "");
    return node(id, {
      label: name,
      rank: service,
      shape: "hexagon",
      adjacency,
      parents: [{ id: `${hostOf(i)};<host>`, label: hostOf(i), topologyId: "hosts" }],
      metadata: [
        { id: "compose_project", value: project },
        { id: "compose_service", value: service },
      ],
    });
  });
}

const times = (count: number, term: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => term(i)).join(" ");

/** Projects of three containers each. */
const projects = (...names: string[]): string =>
  names.map((name) => `${name}/web>${name}/api ${name}/api>${name}/db`).join(" ");

interface Situation {
  view?: Partial<View>;
  room?: number;
  /** Names of workloads with a critical problem. */
  broken?: string[];
  /** Edges to port 53. */
  lookups?: [string, string][];
  before?: MapModel;
  round?: number;
}

function modelOf(nodes: NodeSummary[], situation: Situation = {}): MapModel {
  const { view = {}, room = 8, broken = [], lookups = [], before = EMPTY_MODEL, round = 0 } = situation;
  const problems = broken.map((name) => ({
    id: name,
    severity: "critical",
    kind: "paused",
    subject: name,
    parties: [{ name, host: "tokyo", container: "c0ffee" }],
  }));
  const state = {
    ...INITIAL,
    loaded: true,
    nodes: byId(nodes),
    structure: before.state.structure + 1,
    problems: parseProblems({ problems }),
    edgeStats: new Map(lookups.map((ends) => [edgeKey(...ends), { ports: [53] } as unknown as EdgeStats])),
    view: { ...EMPTY_VIEW, topologyId: "containers", ...view },
  };
  return finish(nextModel(before, { state, series: [], opened: [], room, round }));
}

/** The nodes on the map with their servers. Cards are in brackets. */
function mapOf({ mapNodes, mapGraph }: MapModel): string[] {
  const name = (id: string): string => {
    const { label = "", shape = "" } = mapNodes.get(id) ?? {};
    return shape === "card" ? `[${label}]` : label;
  };
  return [...mapNodes.keys()].map((id) => [id, ...mapGraph.of(id).servers].map(name).join(">")).sort();
}

const THREE = containers(`${projects("a", "b", "c")} a/api>b/web a/web>b/api b/db>c/db in>a/web c/api>out`);

test("groups become cards only if the nodes do not fit, and their edges are joined", () => {
  expect(mapOf(modelOf(THREE, { room: 11 }))).toHaveLength(11);
  const model = modelOf(THREE, { room: 10 });
  expect(mapOf(model)).toEqual(["[a]>[b]", "[b]>[c]", "[c]>out", "in>[a]", "out"]);
  expect(model.mapNodes.get("card:a")?.labelMinor).toBe("3 containers");
  expect(mapOf(modelOf(THREE, { view: { grouping: "none" } }))).toHaveLength(11);
});

test("groups with a critical problem are open while there is room, and a card names its trouble", () => {
  const model = modelOf(THREE, { broken: ["b/db", "c/db"] });
  expect(mapOf(model)).toEqual(["[a]>api>web", "[c]>out", "api>db", "db>[c]", "in>[a]", "out", "web>api"]);
  expect(model.mapNodes.get("card:c")?.troubles).toEqual(["db: paused"]);
});

test("an update does not change which groups are folded, but the page suggests a new plan", () => {
  const before = modelOf(THREE);
  const broken = modelOf(THREE, { before, broken: ["b/db"] });
  expect([mapOf(broken), before.isPlanOutdated, broken.isPlanOutdated]).toEqual([mapOf(before), false, true]);
  const tidied = modelOf(THREE, { before: broken, broken: ["b/db"], round: 1 });
  expect([mapOf(tidied).includes("api>db"), tidied.isPlanOutdated]).toEqual([true, false]);

  const grown = modelOf(THREE, { before: modelOf(containers(projects("a"))) });
  expect([mapOf(grown).length, grown.isPlanOutdated]).toEqual([11, true]);
});

test("an open group has its neighbours as cards, without the edges between them", () => {
  const model = modelOf(
    containers(`${projects("a", "b", "c", "d")} a/db>b/db b/db>c/db a/db>c/db c/db>d/db`),
    {
      view: { inside: ["project~b"] },
    },
  );
  expect(mapOf(model)).toEqual(["[a]>db", "[c]", "api>db", "db>[c]", "web>api"]);
});

test("each container of any cluster is a few clicks away, and no map on the way is crowded", () => {
  const numbered = (stem: string, count: number): string[] => times(count, (i) => stem + i).split(" ");
  const clusters = [
    containers(projects("shop", "s", ...numbered("shop-", 120), ...numbered("team", 40))),
    containers(projects("*", "Outside", "a*", "🚀x", "🚀y", "🚁z", ...numbered("a", 30))),
    containers(projects(...numbered("review-app-of-pull-request-", 300))),
    containers(
      times(200, (i) => `one/s${i}x`),
      (i) => `host${i % 20}`,
    ),
    containers(times(12, (i) => `p${i}/web>site${i}.example p${i}/web>cdn${i}.example`)),
  ];
  for (const nodes of clusters) {
    const seen = new Set<string>();
    const visit = (inside: string[], clicks: number): void => {
      const { shown } = modelOf(nodes, { room: 20, view: { inside } }).folded.folding;
      // The things outside the cluster have no groups, so their map can be crowded.
      if (inside[0] !== "project~") expect(shown.size, inside.join()).toBeLessThanOrEqual(20);
      expect(clicks).toBeLessThanOrEqual(4);
      for (const { id, part, members } of shown.values()) {
        expect(() => encodeURIComponent(id + part)).not.toThrow();
        if (part === "") members.forEach((member) => seen.add(member));
        else if (id.startsWith("card:")) visit(entered(inside, part), clicks + 1);
      }
    };
    visit([], 0);
    expect(seen.size).toBe(nodes.length);
  }
});

test("a focus has the replicas of a node, and the chains of their clients and servers", () => {
  const nodes = containers(
    "in>a/web in>b/web a/web>a/api-1 a/job>a/api-2 a/web>a/cache a/api-1>a/db b/web>a/db a/db>out " +
      "m/prometheus>a/api-1 m/grafana>m/prometheus",
  );
  const { standIns } = modelOf(nodes, { room: 20, view: { focus: "a/api-1" } }).folded.folding;
  expect([...standIns.keys()].sort().join(" ")).toBe("a/api-1 a/api-2 a/db a/job a/web in m/prometheus out");
});

test("a focus keeps its nodes while its workload is gone, and follows its next replica", () => {
  const view = { focus: "a/api" };
  const others = `${projects("b", "c", "d")} a/web a/db`;
  const before = modelOf(containers(`${others} a/web>a/api-1 a/api-1>a/db`), { view });
  const gone = modelOf(containers(others), { view, before });
  const replaced = modelOf(containers(`${others} a/web>a/api-2`), { view, before: gone });
  expect([before, gone, replaced].map(mapOf)).toEqual([
    ["api>db", "db", "web>api"],
    ["db", "web"],
    ["api", "web>api"],
  ]);
});

test("many things outside are folded before the groups, and a focus never folds its own node", () => {
  const nodes = containers(`${projects("a", "b")} in>a/web ${times(30, (i) => `a/api>site${i}`)}`);
  expect(mapOf(modelOf(nodes)).join()).toMatch(/^\[Outside\],api>db,api>db>\[Outside\],db,db,in>web/);
  const ring = containers(times(12, (i) => `p${i}/db>p${(i + 1) % 12}/db`));
  expect(mapOf(modelOf(ring, { view: { focus: "p3/db" } }))).toContain("db>[p4]");
});

test("joined groups have a word in common", () => {
  const names = ["tax", "api", "auth", ...times(40, (i) => `team-${i}`).split(" ")];
  expect(mapOf(modelOf(containers(projects(...names))))).toEqual([
    "[api]",
    "[auth]",
    "[tax]",
    "[team-* (40)]",
  ]);
});

test("the filter for trouble keeps the subject of a problem", () => {
  const result = { query: IN_TROUBLE, matches: new Map(), hidden: 0, incomplete: "", isCondition: false };
  expect([...matching(modelOf(THREE, { broken: ["b/db"] }).nodes, result).keys()]).toEqual(["b/db"]);
});

test("the edges of a focus are drawn, however many they are", () => {
  const nodes = containers(times(50, (i) => `a/s${i}x>a/db`));
  expect(modelOf(nodes, { room: 99, view: { focus: "a/db" } }).common.keys.size).toBe(0);
});

test("the first neighbour of an open group is a card, and a map that was empty is folded", () => {
  const view = { inside: ["project~a"] };
  const before = modelOf(containers(projects("a", "b")), { view });
  const linked = modelOf(containers(`${projects("a", "b")} a/db>b/db`), { view, before });
  expect(mapOf(linked)).toEqual(["[b]", "api>db", "db>[b]", "web>api"]);
  expect(mapOf(modelOf(THREE, { before: modelOf([]) }))).toEqual(mapOf(modelOf(THREE)));
});

test("the edges of DNS servers, monitors and other hubs are common, and those of a database are not", () => {
  const hubsOf = (text: string, lookups: [string, string][] = []): string[] =>
    [...modelOf(containers(text), { room: 100, lookups }).common.hubs].map(
      ([id, { clients, servers }]) => `${clients}>${id}>${servers}`,
    );
  const clients = ["a/x", "a/y", "a/z"];
  const toDns = clients.map((id): [string, string] => [id, "a/dns"]);
  expect(hubsOf("a/x>a/dns a/y>a/dns a/z>a/dns a/scraper>a/dns", toDns)).toEqual(["3>a/dns>0"]);
  expect(hubsOf("a/x>a/dns", toDns)).toEqual(["1>a/dns>0"]);
  expect(hubsOf(clients.map((id) => `a/prometheus>${id}`).join(" "))).toEqual(["0>a/prometheus>3"]);
  expect(hubsOf(times(12, (i) => `a/s${i}x>a/db a/s${i}x>a/t${i}x`))).toEqual([]);
  expect(hubsOf(times(13, (i) => `a/s${i}x>a/db a/s${i}x>a/t${i}x`))).toEqual(["13>a/db>0"]);
  expect(hubsOf(times(13, (i) => `a/gateway>a/s${i}x`))).toEqual([]);
  expect(hubsOf(`a/web>a/logs ${times(5, (i) => `p${i}/web>a/logs`)}`)).toEqual(["5>a/logs>0"]);
});
