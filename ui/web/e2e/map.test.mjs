/** What the map shows: findings, neighbours, paths, ports and names. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  assertAccessible,
  mock,
  node,
  open,
  page,
  panel,
  places,
  select,
  url,
  waitForNodes,
} from "./fixture.mjs";
import { assertReadable, clickNode, clickText, mapTexts, waitForTexts } from "./map-texts.mjs";
import { cluster, container } from "./synthetic.mjs";

const button = (name) => page.getByRole("button", { name });
const placeOf = async (name) => (await mapTexts(page)).find(({ text }) => text === name);

test("findings appear only if there is something, and a click shows exactly their nodes", async () => {
  await open();
  assert.equal(
    await page.getByRole("group", { name: "Findings" }).getByRole("button").count(),
    1,
    "only the busiest node",
  );
  mock.update(
    { ...mock.byName("api"), troubles: ["out of memory"] },
    { ...mock.byName("web"), created: new Date().toISOString() },
    { ...mock.byName("redis"), stale: { state: "gone", since: new Date().toISOString() } },
  );
  for (const [name, label] of [
    ["1 in trouble: api out of memory", "api"],
    ["1 new in the last 10 min", "web"],
    ["tokyo is silent", "redis"],
  ]) {
    await button(name).click();
    await waitForNodes([label]);
  }
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-theme="${colorScheme}"]`).waitFor();
    await assertAccessible();
  }
  await button("tokyo is silent").click();
  await waitForTexts(page, ["client", "web", "api", "redis"]);
  await button("Busiest").click();
  await page.getByRole("complementary").waitFor();
  await waitForTexts(page, [/^\d+%$/]);
});

test("in a view of groups, the findings count the members", async () => {
  await page.goto(`${url}#/containers-by-image`);
  await button("Busiest").waitFor();
  mock.update({ ...mock.byName("api"), troubles: ["unhealthy"] });
  await button("1 in trouble: api unhealthy").waitFor();
  await button("Busiest").click();
  await button("Show in Containers").waitFor();
});

test("in a view of groups, a click on a silent host shows its containers", async () => {
  mock.update({ ...mock.byName("redis"), stale: { state: "gone", since: new Date().toISOString() } });
  await page.goto(`${url}#/containers-by-image`);
  await button("tokyo is silent").click();
  await page.waitForURL(/#\/containers\?/);
  await waitForNodes(["redis"]);
});

test("more hops show more neighbours, and a badge counts the hidden ones", async () => {
  await open();
  await select("client");
  await waitForTexts(page, ["client", "web", "+1"], ["api", "redis"]);
  await button("2 hops").click();
  await waitForTexts(page, ["api", "+1"], ["redis"]);
  await button("3 hops").click();
  await page.reload();
  await waitForTexts(page, ["redis"], ["+1"]);
});

test("the keyboard can choose a path, and the link contains it", async () => {
  await open();
  await select("web");
  await button("Path to").press("Enter");
  await node("redis").getByRole("button").press("Enter");
  await page.reload();
  await page.getByText("web → api → redis").waitFor();
  await waitForTexts(page, ["web", "api", "redis"], ["client"]);
  await assertAccessible();
  await select("client");
  await waitForTexts(page, ["client", "web"], ["redis"]);
});

test("on a phone, the search and the button that closes the details stay usable", async () => {
  const name = "a-container-with-a-very-long-name-0123456789abcdef";
  mock.add(container(name));
  await page.setViewportSize({ width: 375, height: 700 });
  await page.goto(`${url}#/containers?q=long`);
  await button("Clear search").waitFor();
  assert.ok((await page.getByRole("combobox", { name: "Search nodes" }).boundingBox()).width > 60);
  await select(name);
  const { x, width } = await panel(name).getByRole("button", { name: "Close" }).boundingBox();
  assert.ok(x + width < 375);
  await page.keyboard.press("d");
  await page.locator("#details:focus").waitFor();
});

test("on a phone, the details make room for the map and the choice of hops", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await open();
  await select("client");
  await button("Show the neighbours on the map").click();
  await button("2 hops").click();
  await waitForTexts(page, ["api"], ["redis"]);
  await assertAccessible();
  await button("Show the details").click();
  await panel("client").getByRole("table", { name: "Uses" }).waitFor();
});

test("on a phone, a hint at new nodes outside the screen is visible beside long findings", async () => {
  mock.update({ ...mock.byName("api"), troubles: ["restarting", "unhealthy", "out of memory"] });
  await page.setViewportSize({ width: 390, height: 800 });
  await open();
  mock.add(...Array.from({ length: 60 }, (_, i) => container(`lone-${i}`)));
  const { x, width } = await button("out of view").boundingBox();
  assert.ok(x + width < 390);
});

test("ports are at the server's end of an edge", async () => {
  mock.edgeStats.set("api>redis", { ports: [6379] }).set("web>api", { ports: [80, 443, 9000] });
  await open();
  await waitForTexts(page, [":6379", ":80, 443, …"]);
  const [api, port, redis] = await Promise.all(["api", ":6379", "redis"].map(placeOf));
  assert.ok(api.y < port.y && port.y < redis.y);
  // A name is below its shape, so the distance between two shapes is that between their names.
  assert.ok(port.y - api.y > (redis.y - api.y) / 3, "at the end of the line");
});

test("a click on a stack shows its member in trouble, and a button unfolds the stack", async () => {
  const [one, two] = [1, 2].map((i) => container(`worker-${i}`, { image: "worker" }));
  mock.add(one, { ...two, troubles: ["unhealthy"] });
  await page.goto(url);
  await clickNode(page, "worker ×2");
  await panel("worker-2").waitFor();
  await button("Unfold worker ×2").click();
  await waitForTexts(page, ["worker-2"], ["worker ×2"]);
});

test("the link contains the unfolded stacks", async () => {
  mock.add(...[1, 2].map((i) => container(`worker-${i}`, { image: "worker" })));
  await page.goto(url);
  await clickNode(page, "worker ×2");
  await button("Unfold worker ×2").click();
  await page.reload();
  await waitForTexts(page, ["worker-1"], ["worker ×2"]);
});

test("the link contains the box that a click has opened", async () => {
  mock.remove(...mock.nodes.keys());
  const projects = Array.from({ length: 200 }, (_, i) => `p${i}`);
  mock.add(...projects.flatMap((project) => ["a", "b"].map((end) => container(project + end, { project }))));
  await page.goto(url);
  // The click goes below the nodes of the box.
  await clickText(page, "p77", -28);
  await waitForTexts(page, ["p77a"]);
  await page.waitForURL(/at=/);
  await page.reload();
  await waitForTexts(page, ["p77a", "p77b"]);
  await button("Show the whole map").click();
  await page.waitForURL(({ hash }) => !hash.includes("at="));
});

test("containers that live for seconds are one node that stays in place", async () => {
  // The page must not notice if a busy machine makes a run long.
  await page.addInitScript(() => (performance.now = () => 0));
  await open();
  await button("Zoom out").click();
  const seen = new Set();
  for (const run of [1, 2, 3, 4]) {
    const check = container(`check${run}`, { image: "curl", adjacency: [mock.byName("api").id] });
    mock.add(check);
    await waitForTexts(page, [run === 1 ? "check1" : `curl ×${run}`]);
    mock.remove(check.id);
    await node(check.label).waitFor({ state: "detached" });
    await places();
    await page.evaluate(() => new Promise(requestAnimationFrame));
    if (run > 1) seen.add(await placeOf(`curl ×${run}`).then(({ x, y }) => `${x},${y}`));
  }
  assert.equal(seen.size, 1);
});

test("a new client is above its server, also if its first edge comes later", async () => {
  // The node must still wait if a busy machine delays its edge. So long timers never end.
  await page.addInitScript(() => {
    const { setTimeout } = window;
    window.setTimeout = (run, ms) => (ms > 1000 ? 0 : setTimeout(run, ms));
  });
  await open();
  const late = container("late");
  mock.add(late);
  await node("late").waitFor({ state: "attached" });
  mock.update({ ...late, adjacency: [mock.byName("api").id] });
  const all = await places();
  assert.ok(Number(all.late[1]) < Number(all.api[1]));
});

test("a renamed node has its new name on the map", async () => {
  await open();
  mock.update({ ...mock.byName("redis"), label: "cache" });
  await waitForTexts(page, ["cache"], ["redis"]);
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

for (const count of [10, 50, 150, 300]) {
  test(`with ${count} containers, all boxes and clouds have names and no texts overlap`, async () => {
    const nodes = cluster(count);
    mock.remove(...mock.nodes.keys());
    mock.add(...nodes);
    await page.goto(url);
    await node("The Internet").waitFor({ state: "attached" });
    const projects = nodes.flatMap(({ metadata = [] }) =>
      metadata.filter(({ id }) => id === "compose_project"),
    );
    // Long names are cut in the middle.
    const clouds = nodes
      .filter(({ pseudo }) => pseudo)
      .map(({ label }) => new RegExp(`^${label.slice(0, 6)}`));
    await waitForTexts(page, [...clouds, ...new Set(projects.map(({ value }) => value))]);
    await assertReadable(page);
    if (count > 50) return;
    const shapes = new Set(Object.values(await places()).map(String));
    const services = /^(proxy|monitor|web|api|db|cache|worker|queue|exporter|cron|backup|admin|job)\b(?!\.)/;
    const names = (await mapTexts(page)).filter(({ text }) => services.test(text));
    assert.equal(names.length, shapes.size - clouds.length, "each container or stack has its name");
  });
}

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
