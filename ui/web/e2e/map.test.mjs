/** What the map shows: filters, neighbours, paths, ports and names. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { siPostgresql } from "simple-icons";
import { chooseInMenu, chooseInView } from "./bars.mjs";
import { API, demo, editJson, freezeLive, nodesOf, open, POSTGRES, PROXY, WEB } from "./demo-fixture.mjs";
import { assertAccessible, node, page, panel, select, waitForNodes } from "./fixture.mjs";
import { clickNode, mapTexts, waitForTexts } from "./map-texts.mjs";

const button = (name) => page.getByRole("button", { name });
const placeOf = async (name) => (await mapTexts(page)).find(({ text }) => text === name);

const staleLabels = async (url) =>
  Object.values(await nodesOf(url))
    .filter(({ stale }) => stale)
    .map(({ label }) => label);

test("a filter shows exactly the new nodes, until it is removed", async () => {
  await page.goto(await demo(20));
  await chooseInView(page, "New");
  await waitForNodes(["shop-report-1"]);
  await chooseInView(page, "Everything");
  await waitForTexts(page, ["proxy", "web ×3", "api ×2", "redis", "postgres"]);
});

test("the map appears without the logos, and all views show them when they arrive", async () => {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route("**/assets/logo-table.js", (route) => released.then(() => route.continue()));
  await page.addInitScript(() => {
    const { fill } = CanvasRenderingContext2D.prototype;
    window.logos = new Set();
    CanvasRenderingContext2D.prototype.fill = function (...path) {
      if (path[0]) window.logos.add(path[0].name);
      fill.apply(this, path);
    };
  });
  await freezeLive();
  await open();
  await select(POSTGRES);
  await waitForTexts(page, ["postgres"]);
  const logo = panel(POSTGRES).locator(`path[d="${siPostgresql.path}"]`);
  assert.equal(await logo.count(), 0);

  release();
  await logo.waitFor();
  await page.waitForFunction(() => window.logos.has("postgresql") && window.logos.has("redis"));
  const saved = page.waitForEvent("download");
  await chooseInMenu(page, "Share");
  await button("Save the map as SVG").click();
  assert.ok((await readFile(await (await saved).path(), "utf8")).includes(siPostgresql.path));
});

test("filters show the nodes in trouble, or those of a silent host", async () => {
  const url = await demo(50);
  await page.goto(url);
  await chooseInView(page, "In trouble");
  await waitForNodes(["shop-search-1"]);
  await chooseInView(page, "Silent");
  await waitForNodes(await staleLabels(url));
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-theme="${colorScheme}"]`).waitFor();
    await assertAccessible();
  }
});

test("more hops show more neighbours, and a badge counts the hidden ones", async () => {
  await open();
  await select("The Internet");
  await waitForTexts(page, ["The Internet", "proxy", "+2"], ["web", "api", "redis"]);
  await button("2 hops").click();
  await waitForTexts(page, ["web", "api", "+1", "+3"], ["redis"]);
  await button("3 hops").click();
  await page.reload();
  await waitForTexts(page, ["redis"], [/^\+\d/]);
});

test("the keyboard can choose a path, and the link contains it", async () => {
  await open();
  await select(WEB);
  await button("Path to").press("Enter");
  await node(POSTGRES).getByRole("button").press("Enter");
  await page.reload();
  await page.getByText("web → api → postgres").waitFor();
  await waitForTexts(page, ["web", "api", "postgres"], ["proxy", "redis"]);
  await assertAccessible();
  await select(PROXY);
  await waitForTexts(page, ["proxy", "web"], ["postgres"]);
});

test("on a phone, the search and the button that closes the details stay usable", async () => {
  const name = "a-container-with-a-very-long-name-0123456789abcdef";
  await freezeLive((_, named) => (named(WEB).label = name));
  await editJson("**/api/topology/containers/*", ({ node }) => (node.label = name));
  await page.setViewportSize({ width: 375, height: 700 });
  await page.goto(`${await demo()}#/containers?q=web`);
  await button("Clear search").waitFor();
  assert.ok((await page.getByRole("combobox", { name: "Search the map" }).boundingBox()).width > 60);
  await select(name);
  const { x, width } = await panel(name).getByRole("button", { name: "Close" }).boundingBox();
  assert.ok(x + width < 375);
  await page.keyboard.press("d");
  await page.locator("#details:focus").waitFor();
});

test("on a phone, the details make room for the map and the choice of hops", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await open();
  await select("The Internet");
  await button("Show the neighbours on the map").click();
  await button("2 hops").click();
  await waitForTexts(page, ["api"], ["redis"]);
  await assertAccessible();
  await button("Show the details").click();
  await panel("The Internet").getByRole("table", { name: "Uses" }).waitFor();
});

test("the server's end of an edge has its errors, or its ports while it is highlighted", async () => {
  await freezeLive(({ edges }) => {
    edges.ports.find(([port]) => port === 6379).push(6380, 9000);
    edges.requestRate = edges.ports.map(() => 12);
    edges.errorPercent = edges.ports.map(([port]) => (port === 5432 ? 40 : null));
  });
  await open();
  await waitForTexts(page, ["12 req/s", "40 % errors"], [":5432"]);
  await select(API);
  await waitForTexts(page, [":5432", ":6379, 6380, …"]);
  const [api, port, postgres] = await Promise.all(["api", ":5432", "postgres"].map(placeOf));
  assert.ok(api.y < port.y && port.y < postgres.y);
  // A name is below its shape, so the distance between two shapes is that between their names.
  assert.ok(port.y - api.y > (postgres.y - api.y) / 3, "at the end of the line");
});

test("a click on a stack shows its member in trouble, and a button unfolds the stack", async () => {
  await freezeLive((_, named) => (named("shop-worker-2").troubles = ["unhealthy"]));
  await page.goto(await demo(7));
  await clickNode(page, "worker ×2");
  await panel("shop-worker-2").waitFor();
  await button("Unfold worker ×2").click();
  await waitForTexts(page, ["worker-2"], ["worker ×2"]);
});

test("the link contains the unfolded stacks", async () => {
  await page.goto(await demo(7));
  await clickNode(page, "worker ×2");
  await button("Unfold worker ×2").click();
  await page.reload();
  await waitForTexts(page, [/^worker-\d$/], ["worker ×2"]);
});

test("the link contains the zoom", async () => {
  await open();
  await waitForTexts(page, ["api", "proxy"]);
  const distance = async () => (await placeOf("api")).y - (await placeOf("proxy")).y;
  const whole = await distance();
  await button("Zoom out").click();
  await page.waitForURL(/at=/);
  await page.reload();
  await waitForTexts(page, ["api", "proxy"]);
  assert.ok((await distance()) < 0.8 * whole);
  await button("Show the whole map").click();
  await page.waitForURL(({ hash }) => !hash.includes("at="));
});

test("the peers of a past moment have no note about unwatched machines", async () => {
  const url = await demo(50);
  await page.goto(url);
  await page.keyboard.press("p");
  await page.getByText("not watched").waitFor();
  // The demo has recorded this moment, because it already serves the map.
  const timeMs = Math.ceil(Date.now() / 1000) * 1000;
  await page.waitForFunction((timeMs) => Date.now() > timeMs, timeMs);
  await page.goto("about:blank");
  await page.goto(`${url}#/containers?panel=peers&time=${new Date(timeMs).toISOString()}`);
  await page.getByRole("rowheader", { name: /^vm-4/ }).waitFor();
  assert.equal(await page.getByText("not watched").count(), 0);
});

test("the details name the networks and volumes of a container, and the search finds it by them", async () => {
  const url = await open();
  await select(POSTGRES);
  const row = (name) => panel(POSTGRES).locator("dl > div", { hasText: name });
  await row("Networks").getByText("shop_default").waitFor();
  await panel(POSTGRES).getByRole("button", { name: "Mounts" }).click();
  await row("/data").getByText("volume shop_postgres").waitFor();

  await page.goto(`${url}#/containers?q=network:shop_default+mount:shop_postgres&only=found`);
  await waitForNodes([POSTGRES]);
});

test("two fingers on a touchpad move the map", async () => {
  await open();
  await waitForTexts(page, ["web"]);
  const { x, y } = await placeOf("web");
  await page.locator("canvas").dispatchEvent("wheel", { deltaX: 30, deltaY: 10 });
  await page.waitForFunction(
    ([x, y]) => window.mapTexts.some((at) => at.text === "web" && Math.hypot(at.x - x, at.y - y) < 1),
    [x - 30, y - 10],
  );
});

test("the map stays sharp on a monitor with more pixels", async () => {
  await open();
  const cdp = await page.context().newCDPSession(page);
  const hasRatio = (ratio) => {
    const canvas = document.querySelector("canvas");
    return canvas.width === ratio * canvas.clientWidth;
  };
  await page.waitForFunction(hasRatio, 1);
  await cdp.send("Emulation.setDeviceMetricsOverride", {
    ...page.viewportSize(),
    deviceScaleFactor: 2,
    mobile: false,
  });
  // The emulation of a monitor does not evaluate media queries again. This does.
  await page.emulateMedia({ contrast: "more" });
  await page.waitForFunction(hasRatio, 2);
  await cdp.detach();
});

test("Enter opens the only result of a search", async () => {
  await open();
  await page.getByRole("combobox", { name: "Search the map" }).fill("name:postgres");
  await page.keyboard.press("Enter");
  await panel(POSTGRES).waitFor();
});
