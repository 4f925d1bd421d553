import { expect, test } from "vitest";
import { pairsAmong, showGroups, type ShownGroups } from "../src/layers/groups";
import { emphasise, groupsWithLines, pairsOf, type Attention } from "../src/layers/selection";
import { parseSharing } from "../src/layers/sharing";
import { summaryOf } from "../src/layers/summary";
import { tagsOf } from "../src/layers/tags";
import { edgeKey } from "../src/layout/geometry";
import { parseLinks } from "../src/links/urls";
import { statusOf } from "../src/model/status";
import { NO_EMPHASIS, NO_FOCUS } from "../src/scene/focus";
import { PALETTES } from "../src/scene/palette";
import { byId, chain, finish, graphOf, node } from "./fixtures";

/** Builds groups from the names of their members. A member whose name ends with `:ro` only reads. */
function raw(groups: Record<string, string> = {}): unknown[] {
  const member = (name: string) => {
    const [id, mode] = name.split(":");
    return { id, label: id, readOnly: mode === "ro" };
  };
  return Object.entries(groups).map(([name, members]) => ({
    id: name,
    name,
    members: members.split(" ").map(member),
  }));
}

/** The layer for a map with these edges. Containers such as `web1` and `web2` form the stack `web`. */
function layer(
  edges: string,
  groups: Partial<Record<"networks" | "namespaces" | "volumes", Record<string, string>>>,
) {
  const nodes = byId(chain(edges));
  const standIns = new Map([...nodes.keys()].map((id) => [id, id.replace(/^(web|api)\d$/, "$1")]));
  const sharing = parseSharing({
    networks: raw(groups.networks),
    namespaces: raw(groups.namespaces),
    volumes: raw(groups.volumes),
  });
  return finish(
    showGroups(sharing.groups, groups.volumes ? "volumes" : "networks", { graph: graphOf(nodes), standIns }),
  );
}

function lines(groups: ShownGroups, { chosen, nodes = [] }: Partial<Attention> = {}): string[] {
  const attention = { chosen, nodes };
  return pairsOf(groupsWithLines(groups, attention, [...groups.byNode.keys()]), attention).map(
    ({ group, from, to }) => `${from}${group.kind === "namespace" ? "=" : "-"}${to}`,
  );
}

const names = (count: number): string => Array.from({ length: count }, (_, i) => `n${i}`).join(" ");

test("the parser drops groups that nobody shares, and entries that are invalid or repeated", () => {
  const networks = [
    ...raw({ z: "a b", alone: "a a", "b\u202e": "a b" }),
    ...raw({ z: "c d" }),
    null,
    { id: "x", members: 3 },
  ];
  expect(parseSharing({ networks, volumes: 7 }).groups.map(({ name }) => name)).toEqual(["b\\u202e", "z"]);
  expect(parseSharing(null)).toEqual({ groups: [], omitted: 0 });
});

test("a pair talks once, whatever the directions of its edges", () => {
  const groups = layer("a>b b>a a>a c>outside", { networks: { back: "a b c" } });
  expect(groups.all.map(summaryOf)).toEqual(["1 of 3 possible pairs talk"]);
  expect(lines(groups)).toEqual(["a-c", "b-c"]);
});

test("hidden containers are in no pair, and do not change the tags", () => {
  const groups = layer("a>b", { networks: { back: "x y", base: "a b hidden" } });
  expect(groups.all.map((group) => [group.tag, summaryOf(group)])).toEqual([
    ["B2", "1 of 1 possible pair talks · 1 not on the map"],
  ]);
});

test("a stack has one line, but the counts are those of its containers", () => {
  const groups = layer("web1>db web2>db backup", { networks: { back: "web1 web2 db backup" } });
  expect(groups.all.map(summaryOf)).toEqual(["2 of 6 possible pairs talk"]);
  expect(lines(groups)).toEqual(["web-backup", "db-backup"]);
});

test("a large network has lines only at the node in focus", () => {
  const groups = layer(`n0>n1 ${names(40)}`, { networks: { all: names(40) } });
  const [chosen] = groups.all;
  expect(lines(groups)).toEqual([]);
  expect(lines(groups, { chosen })).toEqual([]);
  expect(lines(groups, { chosen, nodes: ["n1"] })).toHaveLength(38);
  expect(lines(layer(names(500), { networks: { all: names(500) } }), { nodes: ["n1"] })).toEqual([]);
});

test("a chosen network has all its lines, and the others have none", () => {
  const groups = layer(`a b ${names(8)}`, { networks: { medium: names(8), small: "a b" } });
  expect(lines(groups)).toEqual(["a-b"]);
  expect(lines(groups, { chosen: groups.all[0] })).toHaveLength(pairsAmong(8));
});

test("the line of a namespace leads to its owner, and replaces the line of the network", () => {
  const groups = { networks: { bridge: "one two vpn" }, namespaces: { vpn: "vpn one two" } };
  expect(lines(layer("one two vpn", groups))).toEqual(["one=vpn", "two=vpn", "one-two"]);
  expect(lines(layer("one two", groups)), "the owner is hidden").toEqual(["one-two"]);
});

test("a stack only reads a volume if all its containers only read", () => {
  const groups = layer("web1 web2 api1 api2", { volumes: { "/srv/photos": "web1 web2:ro api1:ro api2:ro" } });
  const tags = (id: string) => tagsOf(groups.all, undefined, PALETTES.light, id);
  expect(tags("web")).toMatchObject([{ text: "P", isHollow: false }]);
  expect(tags("api")).toMatchObject([{ text: "P", isHollow: true }]);
  expect(groups.all.map(summaryOf)).toEqual(["1 may write, 3 only read"]);
});

test("a node with many groups counts the last ones, or shows only the chosen one", () => {
  const { all } = layer("x y", { networks: { a: "x y", b: "x y", c: "x y", d: "x y" } });
  expect(tagsOf(all, undefined, PALETTES.light).map(({ text }) => text)).toEqual(["A", "B", "+2"]);
  expect(tagsOf(all, all[3], PALETTES.light).map(({ text }) => text)).toEqual(["D"]);
});

test("the chosen group stands out with its edges, or else the groups of the selected node", () => {
  const groups = layer("a>b b>c d", { networks: { one: "a b", two: "c d" } });
  const pinned = emphasise(NO_EMPHASIS, NO_FOCUS, groups, groups.all[0]);
  expect([[...pinned.nodes], [...pinned.edges]]).toEqual([["a", "b"], [edgeKey("a", "b")]]);
  expect(pinned.othersShade).toBeLessThan(1);
  expect([...emphasise(NO_EMPHASIS, { ...NO_FOCUS, selected: "d" }, groups, undefined).nodes]).toEqual([
    "c",
    "d",
  ]);
});

test("only http and https addresses become links", () => {
  const hostile =
    "javascript:alert(1), data:text/html, //a.org, https://bank.org@evil.org, https://, blob:https://a.org/1";
  expect(parseLinks(hostile)).toEqual([]);
  expect(parseLinks("https://a.org, https://a.org/, http://b.org/app, https://аpple.com")).toEqual([
    { href: "https://a.org/", text: "a.org" },
    { href: "http://b.org/app", text: "b.org/app" },
    { href: "https://xn--pple-43d.com/", text: "xn--pple-43d.com" },
  ]);
});

test("the map shows the first host name below a node, unless the node is in trouble", () => {
  const metadata = [{ id: "proxy_urls", value: "https://a.org, https://b.org/app" }];
  const web = node("web", { labelMinor: "tokyo", metadata });
  expect(statusOf(web, 0).minor).toBe("a.org");
  expect(statusOf({ ...web, troubles: ["unhealthy"] }, 0).minor).toBe("unhealthy");
});
