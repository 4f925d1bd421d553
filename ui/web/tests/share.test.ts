import { expect, test } from "vitest";
import { edgeKey } from "../src/core/protocol/ids";
import { parseStats } from "../src/core/protocol/edges";
import { parseLoginLink, withoutLogin } from "../src/core/net/login";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { formatHash, parseHash } from "../src/core/model/url";
import { screenTokenIn } from "../src/core/net/token";
import { PALETTES } from "../src/map/appearance/palette";
import { Scene } from "../src/map/scene/scene";
import { fileName } from "../src/core/browser/file-name";
import { frameHtml, parsePasted, screenLink } from "../src/features/share/links";
import { pictureOf, pngRatio, toSvg } from "../src/features/share/picture";
import { SvgCanvas } from "../src/features/share/svg-canvas";
import { connectionRows } from "../src/features/share/view-data";
import { byId, finish, graphOf, node } from "./fixtures";

const measure = (_: string, text: string) => ({ width: 2 * text.length }) as TextMetrics;

/** A token with an invalid signature. The page only reads its role. */
const tokenOf = (level: string): string =>
  `v4.public.${btoa(JSON.stringify({ level }) + "s".repeat(64)).replaceAll("=", "")}`;

/** Places the nodes in rows of 30. */
function svgOf(list: NodeSummary[], legend: string[] = []): string {
  const nodes = byId(list);
  const scene = new Scene();
  scene.reducedMotion = true;
  const xy = Float64Array.from(list.flatMap((_, i) => [(i % 30) * 150, Math.floor(i / 30) * 140]));
  const reply = {
    layout: "t",
    xy,
    areas: [],
    removed: { places: [], areas: [] },
    curves: [],
    isDraft: false,
    fresh: true,
    gain: 1,
  };
  const placed = list.map(({ id }) => ({ id, box: "", width: 100 }));
  finish(scene.place(placed, [], reply, nodes, graphOf(nodes)));
  const picture = pictureOf({ scene, changeLayer: null }, PALETTES.dark, "caption", legend);
  return picture ? toSvg(picture, measure) : "";
}

const textsOf = (svg: string) => [...svg.matchAll(/<text [^>]*>([^<]*)</g)].map(([, text]) => text);

test("the legend of a picture wraps between its entries, above the caption", () => {
  const long = "x".repeat(62);
  const texts = textsOf(svgOf([node("web")], ["a", "b", long, "c"]));
  expect(texts.slice(-4)).toEqual(["a · b", long, "c", "caption"]);
});

test("the SVG names all nodes, also more than the screen does", () => {
  const names = Array.from({ length: 450 }, (_, i) => `node-${i}`);
  const svg = svgOf(names.map((name) => node(name)));
  expect(textsOf(svg).sort()).toEqual([...names, "caption"].sort());
  expect(svg).toContain(`fill="${PALETTES.dark.background}"`);
});

test("a hostile name stays a text in the SVG", () => {
  const svg = svgOf([{ ...node("a"), label: '</text><script>"&\u0000\ud800' }]);
  expect(textsOf(svg)).toContain("&lt;/text&gt;&lt;script&gt;&quot;&amp;\uFFFD\uFFFD");
  expect(svg).not.toContain("<script");
});

test("the SVG canvas begins paths and ends clipping like a real one", () => {
  const canvas = new SvgCanvas({ width: 9, height: 9 }, measure);
  canvas.save();
  canvas.arc(5, 5, 2, 0, 2 * Math.PI);
  canvas.clip();
  canvas.globalAlpha = 0.5;
  canvas.fillRect(0, 0, 1, 1);
  canvas.restore();
  canvas.beginPath();
  canvas.lineTo(1, 2);
  canvas.lineTo(3, 4);
  canvas.fill();
  expect(canvas.toSvg("").split("\n").slice(2, -2)).toEqual([
    '<clipPath id="clip-0"><path d="M7 5A2 2 0 0 1 3 5A2 2 0 0 1 7 5"/></clipPath><g clip-path="url(#clip-0)">',
    '<rect x="0" y="0" width="1" height="1" fill="#000" opacity="0.5"/>',
    "</g>",
    '<path d="M1 2L3 4" fill="#000"/>',
  ]);
});

test("the PNG of a huge map has a size that browsers can create", () => {
  expect(pngRatio({ width: 1200, height: 800 })).toBe(2);
  expect(40_000 * pngRatio({ width: 40_000, height: 40_000 })).toBeCloseTo(4096);
  expect(100_000 * pngRatio({ width: 100_000, height: 100 })).toBeCloseTo(16_384);
});

test("the table of edges leaves out those to hidden nodes", () => {
  const parents = [{ id: "h", label: "alpha", topologyId: "hosts" }];
  const nodes = byId([node("web", { adjacency: ["db", "hidden"], parents }), node("db")]);
  const stats = new Map([[edgeKey("web", "db"), { ...parseStats({ open: 2, sent: 0 }), ports: [80, 443] }]]);
  expect(connectionRows(nodes, stats).slice(1)).toEqual([["web", "alpha", "db", "", "80 443", "2", "0", ""]]);
});

test("a file name has the local time", () => {
  const atMs = new Date(2026, 11, 24, 14, 3, 20).getTime();
  expect(fileName("hosts", "svg", atMs)).toBe("scope-hosts-2026-12-24-140320.svg");
  expect(fileName("hosts", "svg")).toBe("scope-hosts.svg");
});

test("only a lasting view token is added to a link", () => {
  const view = tokenOf("view");
  expect(parsePasted(`https://a:4040/#token=${view}`)).toEqual({ kind: "added", token: view });
  expect(parsePasted(tokenOf("exec"))).toEqual({ kind: "strong" });
  expect(parsePasted("https://a:4040/#login=abcdef")).toEqual({ kind: "code" });
  expect(parsePasted(`https://a:4040/#login=${tokenOf("logs")}.mesh~key`)).toEqual({ kind: "strong" });
  expect(parsePasted("v4.public.x")).toEqual({ kind: "unreadable" });
});

test("the link of a screen has the view and the token, but no password and no open panels", () => {
  const view = parseHash("#/hosts?node=hosts~a&panel=peers&at=2~a&metric=cpu");
  const link = screenLink("https://me:secret@a/t/x/#/old", view, "embed", "T");
  expect(link).toBe("https://a/t/x/#/hosts?metric=cpu&screen=embed&token=T");
  expect(frameHtml(link, '"><')).toContain('cpu&amp;screen=embed&amp;token=T" title="&quot;&gt;&lt;"');
});

test("a token and a view share one hash, and the token never becomes a part of the view", () => {
  const cases = [
    ["#token=T", ""],
    ["#/hosts?token=T", "#/hosts"],
    ["#/hosts?token=T&q=a", "#/hosts?q=a"],
    ["#/hosts?q=a&token=T", "#/hosts?q=a"],
  ];
  for (const [hash = "", view] of cases) {
    expect(parseLoginLink(hash), hash).toEqual({ token: "T" });
    expect(withoutLogin(hash), hash).toBe(view);
    if (view) expect(formatHash(parseHash(hash)), hash).toBe(view);
  }
  expect(parseLoginLink(formatHash({ ...parseHash("#/hosts"), query: "&token=T" }))).toBeNull();
});

test("only a screen keeps a token in its address, and only with the role view", () => {
  const [view, exec] = [tokenOf("view"), tokenOf("exec")];
  expect(screenTokenIn(`#/?screen=kiosk&token=${view}`)).toBe(view);
  expect(screenTokenIn(`#/?screen=kiosk&token=${exec}`)).toBe("");
  expect(screenTokenIn(`#/?token=${view}`)).toBe("");
});
