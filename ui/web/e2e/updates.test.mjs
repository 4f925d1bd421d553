/** How the page reacts to changes of the map. A demo cannot change on command, so these tests use the mock peer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseInView } from "./bars.mjs";
import { ignoreErrors, node, page, panel, places, select, waitForNodes } from "./fixture.mjs";
import { mapTexts, waitForTexts } from "./map-texts.mjs";
import { mock, open } from "./mock-fixture.mjs";
import { peer } from "./mock.mjs";
import { container } from "./synthetic.mjs";

const button = (name) => page.getByRole("button", { name });
const searchBox = () => page.getByRole("combobox", { name: "Search nodes" });
const placeOf = async (name) => (await mapTexts(page)).find(({ text }) => text === name);

test("diffs add and remove nodes without moving the others", async () => {
  await open();
  const before = await places();
  const { id } = mock.byName("redis");
  mock.put(container("worker", { adjacency: [id] }), container("cron"));
  await waitForNodes(["client", "web", "api", "redis", "worker", "cron"]);
  const grown = await places();
  mock.remove(mock.byName("worker").id);
  await waitForNodes(["client", "web", "api", "redis", "cron"]);
  const shrunk = await places();
  for (const label of Object.keys(before)) {
    assert.deepEqual(grown[label], before[label], label);
    assert.deepEqual(shrunk[label], before[label], label);
  }
});

test("existing nodes stay in place on the screen while others are added", async () => {
  await open();
  const clip = { x: 560, y: 130, width: 160, height: 120 };
  const before = await page.screenshot({ clip });
  mock.put(container("cron"));
  await waitForNodes(["client", "web", "api", "redis", "cron"]);
  await places();
  assert.ok(before.equals(await page.screenshot({ clip })), "the pixels around the first node are the same");
});

test("a tidy-up is suggested when it helps, and the suggestion disappears afterwards", async () => {
  const [client, web] = mock.nodes.values();
  const chain = [...mock.nodes.values()];
  mock.nodes = new Map(chain.map((entry) => [entry.id, { ...entry, adjacency: [] }]));
  await open();
  mock.put(...chain);
  const offer = page.getByRole("button", { name: /^Tidy up for a clearer map/ });
  await offer.click();
  await offer.waitFor({ state: "detached" });
  const at = await places();
  assert.ok(Number(at[web.label][1]) > Number(at[client.label][1]), "a server is below its client");
});

test("a node can be dragged, and an update does not move it back", async () => {
  await open();
  const before = await places();
  await waitForTexts(page, ["client"]);
  const [box, name] = [await page.locator("canvas").boundingBox(), await placeOf("client")];
  // The shape of a node is above its name.
  const [x, y] = [box.x + name.x, box.y + name.y - 30];
  await page.mouse.move(x, y);
  await page.mouse.down();
  await page.mouse.move(x + 200, y + 20, { steps: 4 });
  await page.mouse.up();
  await page.waitForFunction(
    (old) => document.querySelector('[data-label="client"]').dataset.x !== old,
    before.client[0],
  );
  const dragged = await places();
  mock.put(container("worker"));
  await waitForNodes(["client", "web", "api", "redis", "worker"]);
  const { worker, ...others } = await places();
  assert.ok(worker);
  assert.deepEqual(others, dragged);
  assert.deepEqual({ ...dragged, client: before.client }, before, "only one node has moved");
});

test("the search can hide all other nodes, and new nodes appear if they match", async () => {
  await open();
  await searchBox().fill("api");
  await page.getByRole("button", { name: "Hide all other nodes" }).click();
  await waitForNodes(["api"]);
  await page.getByText("3 hidden by the search").waitFor();
  mock.put(container("api-2", { image: "node" }), container("worker"));
  await waitForNodes(["api", "api-2"]);
  await page.reload();
  await waitForNodes(["api", "api-2"]);
  await searchBox().fill("nothing");
  await page.getByRole("button", { name: "Show all nodes" }).click();
  await waitForNodes(["client", "web", "api", "redis", "api-2", "worker"]);
});

test("the list and the details show the state of a paused container", async () => {
  await open();
  mock.put(container("worker", { state: "Paused" }));
  await waitForNodes(["client", "web", "api", "redis", "worker"]);
  assert.equal(
    await node("worker").getByRole("button").textContent(),
    "worker, tokyo, paused, container, 0 clients, 0 servers",
  );
  await select("worker");
  await panel("worker").getByText("Paused for").waitFor();
});

test("new options show the whole map, unless the user has zoomed", async () => {
  const lone = Array.from({ length: 60 }, (_, i) => container(`lone-${i}`));
  const before = mock.view.bind(mock);
  mock.view = (topology, params) =>
    params.get("stopped") === "both" ? [...before(topology, params), ...lone] : before(topology, params);
  const both = () => chooseInView(page, "Both");
  const hint = page.getByRole("button", { name: /out of view$/ });
  const arrived = () => node("lone-59").waitFor({ state: "attached" });
  await open();
  await both();
  await arrived();
  await places();
  assert.equal(await hint.count(), 0);
  await page.goBack();
  await waitForNodes(["client", "web", "api", "redis"]);
  await page.getByRole("button", { name: "Zoom in" }).click();
  await both();
  await arrived();
  await hint.waitFor();
});

test("the reason for an empty map is beside the details", async () => {
  await open();
  await select("web");
  mock.remove(...mock.nodes.keys());
  const reason = page.getByRole("status").filter({ hasText: "Nothing to show in Containers" });
  const [left, right] = [await reason.boundingBox(), await panel("web").boundingBox()];
  assert.ok(left.x > 0 && left.x + left.width < right.x, JSON.stringify({ left, right }));
  // The page may ask for the details of the removed node.
  ignoreErrors("status of 404");
});

test("nodes of a silent host stay on the map and show their age by the peer's clock", async () => {
  mock.clockOffsetMs = 3_600_000;
  // The last peer only shows the map, like `scope open`.
  mock.peers.push(peer("osaka"), peer(""));
  mock.byName("redis").labelMinor = "osaka";
  mock.isMatch = ({ stale }) => stale !== undefined;
  await open();
  const before = await places();
  await page.getByRole("button", { name: /^2 hosts/ }).waitFor();
  mock.setLiveness("osaka", "suspect", 190_000);
  await node("redis")
    .getByRole("button", { name: "redis, osaka, no data for 3 min, container, 1 client, 0 servers" })
    .waitFor();
  await page.getByRole("button", { name: /^1 of 2 hosts not responding/ }).waitFor();
  assert.deepEqual(await places(), before, "no node moves");
  assert.match(await node("web").getByRole("button").textContent(), /^web, tokyo, container/);
  await select("redis");
  await panel("redis").getByText("No data for 3 min. The host may be busy").waitFor();
  await page.keyboard.press("Escape");
  await searchBox().fill("stale");
  await page.getByRole("search").getByText("1 of 4").waitFor();
  mock.setLiveness("osaka", "live");
  await page.getByRole("search").getByText("0 of 4").waitFor();
  await page.getByRole("button", { name: /^2 hosts/ }).waitFor();
});

test("live, suspect and gone nodes look different", async () => {
  await open();
  const shot = () => page.locator("canvas").screenshot();
  const looks = [await shot()];
  for (const life of ["suspect", "gone"]) {
    mock.setLiveness("tokyo", life, 60_000);
    await node("web")
      .getByRole("button", { name: /no data for/ })
      .waitFor();
    // The list of nodes changes first. The canvas follows after at most two frames.
    await page.evaluate(
      () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
    );
    looks.push(await shot());
  }
  assert.equal(new Set(looks.map((image) => image.toString("base64"))).size, 3, "live, suspect and gone");
});

test("on a phone, a hint at new nodes outside the screen is visible", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await open();
  mock.put(...Array.from({ length: 60 }, (_, i) => container(`lone-${i}`)));
  const { x, width } = await button("out of view").boundingBox();
  assert.ok(x > 0 && x + width < 390);
});

test("containers that live for seconds are one node that stays in place", async () => {
  // The page must not notice if a busy machine makes a run long.
  await page.addInitScript(() => (performance.now = () => 0));
  await open();
  await button("Zoom out").click();
  const seen = new Set();
  for (const run of [1, 2, 3, 4]) {
    const check = container(`check${run}`, { image: "curl", adjacency: [mock.byName("api").id] });
    mock.put(check);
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
  mock.put(late);
  await node("late").waitFor({ state: "attached" });
  mock.put({ ...late, adjacency: [mock.byName("api").id] });
  const all = await places();
  assert.ok(Number(all.late[1]) < Number(all.api[1]));
});

test("a renamed node has its new name on the map", async () => {
  await open();
  mock.put({ ...mock.byName("redis"), label: "cache" });
  await waitForTexts(page, ["cache"], ["redis"]);
});

test("a kiosk shows the whole map after it has grown", async () => {
  await open("#/containers?screen=kiosk");
  await page.getByText(/^Live · /).waitFor();
  const names = Array.from({ length: 16 }, (_, i) => `new${"abcdefghijklmnop"[i]}`);
  mock.put(...names.map((name) => container(name, { project: name, adjacency: [mock.byName("redis").id] })));
  await page.waitForFunction((names) => {
    // Without input, the kiosk would fit the map after a minute anyway.
    dispatchEvent(new Event("pointermove"));
    const { width, height } = document.querySelector("canvas");
    const visible = window.mapTexts.filter(({ x, y }) => Math.min(x, y, width - x, height - y) > 0);
    return names.every((name) => visible.some(({ text }) => text === name));
  }, names);
});
