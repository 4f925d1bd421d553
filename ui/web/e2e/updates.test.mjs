/** How the page reacts to changes of the map. A demo cannot change on command, so the tests add messages to its stream. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseInView } from "./bars.mjs";
import { API, changeLive, editJson, open, PROXY, REDIS, SHOP, WEB } from "./demo-fixture.mjs";
import { node, page, panel, places, select, waitForNodes } from "./fixture.mjs";
import { mapTexts, waitForTexts } from "./map-texts.mjs";
import { mock, open as openMock } from "./mock-fixture.mjs";

const button = (name) => page.getByRole("button", { name });
const searchBox = () => page.getByRole("combobox", { name: "Search the map" });
const placeOf = async (name) => (await mapTexts(page)).find(({ text }) => text === name);

/** A map without boxes. Nothing on it is folded into cards. */
const UNGROUPED = "#/containers?group=none";

let live;
let lastKey = 1000;

/** Opens the demo, whose map then changes only through `live`. `edit` can change the first message of each stream. */
async function openChangeable(edit, hash) {
  live = await changeLive(edit);
  await open(hash);
}

/** A new node for the stream, on the host of the proxy. */
function container(label, more = {}) {
  const { labelMinor, shape, parents } = live.named(PROXY);
  const host = parents.filter(({ topologyId }) => topologyId === "hosts");
  lastKey += 1;
  return {
    key: lastKey,
    id: `${label};<container>`,
    label,
    labelMinor,
    rank: label,
    shape,
    parents: host,
    ...more,
  };
}

const loners = () => Array.from({ length: 60 }, (_, i) => container(`lone-${i}`));

test("diffs add and remove nodes without moving the others", async () => {
  await openChangeable();
  const before = await places();
  const worker = container("worker", { adjacency: [live.named(REDIS).id] });
  live.put(worker, container("cron"));
  await waitForNodes([...SHOP, "worker", "cron"]);
  const grown = await places();
  live.remove(worker);
  await waitForNodes([...SHOP, "cron"]);
  const shrunk = await places();
  for (const label of Object.keys(before)) {
    assert.deepEqual(grown[label], before[label], label);
    assert.deepEqual(shrunk[label], before[label], label);
  }
});

test("existing nodes stay in place on the screen while others are added", async () => {
  await openChangeable();
  await waitForTexts(page, ["The Internet"]);
  const box = await page.locator("canvas").boundingBox();
  const name = await placeOf("The Internet");
  const clip = { x: box.x + name.x - 60, y: box.y + name.y - 60, width: 120, height: 70 };
  const before = await page.screenshot({ clip });
  live.put(container("cron"));
  await waitForNodes([...SHOP, "cron"]);
  await places();
  assert.ok(before.equals(await page.screenshot({ clip })), "the pixels around the first node are the same");
});

test("a tidy-up is suggested when it helps, and the suggestion disappears afterwards", async () => {
  await openChangeable((message) => {
    message.edges = undefined;
    for (const entry of message.nodes) entry.adjacency = [];
  }, UNGROUPED);
  live.put(...SHOP.map(live.named));
  const offer = page.getByRole("button", { name: /^Tidy up for a clearer map/ });
  await offer.click();
  await offer.waitFor({ state: "detached" });
  const at = await places();
  assert.ok(Number(at[WEB][1]) > Number(at[PROXY][1]), "a server is below its client");
});

test("a node can be dragged, and an update does not move it back", async () => {
  await openChangeable();
  const before = await places();
  await waitForTexts(page, ["proxy"]);
  const [box, name] = [await page.locator("canvas").boundingBox(), await placeOf("proxy")];
  // The shape of a node is above its name.
  const [x, y] = [box.x + name.x, box.y + name.y - 30];
  await page.mouse.move(x, y);
  await page.mouse.down();
  await page.mouse.move(x + 200, y + 20, { steps: 4 });
  await page.mouse.up();
  await page.waitForFunction(
    ([label, old]) => document.querySelector(`[data-label="${label}"]`).dataset.x !== old,
    [PROXY, before[PROXY][0]],
  );
  const dragged = await places();
  live.put(container("worker"));
  await waitForNodes([...SHOP, "worker"]);
  const { worker, ...others } = await places();
  assert.ok(worker);
  assert.deepEqual(others, dragged);
  assert.deepEqual({ ...dragged, [PROXY]: before[PROXY] }, before, "only one node has moved");
});

test("the search can hide all other nodes, and new nodes appear if they match", async () => {
  const added = [];
  await editJson(/api\/search\/.*redis/, ({ matches }) => {
    if (added.length > 0) matches[added[0].id] = ["name: redis-2"];
  });
  await openChangeable(({ nodes }) => nodes.push(...added));
  await searchBox().fill("name:redis");
  await page.getByRole("button", { name: "Hide everything else" }).click();
  await waitForNodes([REDIS]);
  await page.getByText("6 hidden by the search").waitFor();
  added.push(container("redis-2"), container("worker"));
  live.put(...added);
  await waitForNodes([REDIS, "redis-2"]);
  await page.reload();
  await waitForNodes([REDIS, "redis-2"]);
  await searchBox().fill("nothing");
  await page.getByRole("button", { name: "Show everything" }).click();
  await waitForNodes([...SHOP, "redis-2", "worker"]);
});

test("the list and the details show the state of a paused container", async () => {
  const STATE = "docker_container_state_human";
  await editJson("**/api/topology/containers/*", (details) => {
    details.node.metadata.find(({ id }) => id === STATE).value = "Paused";
  });
  await openChangeable();
  const web = live.named(WEB);
  live.put({ ...web, values: { ...web.values, [STATE]: "Paused" } });
  await node(WEB)
    .getByRole("button", {
      name: `${WEB}, vm-1.example.org, paused, container, 1 client, 2 servers`,
      exact: true,
    })
    .waitFor();
  await select(WEB);
  await panel(WEB).getByText("Paused for").waitFor();
});

test("new options show the whole map, unless the user has zoomed", async () => {
  const both = () => chooseInView(page, "Any");
  const hint = page.getByRole("button", { name: /out of view$/ });
  const arrived = () => node("lone-59").waitFor({ state: "attached" });
  await openChangeable(
    ({ nodes }) => page.url().includes("stopped=both") && nodes.push(...loners()),
    UNGROUPED,
  );
  await both();
  await arrived();
  await places();
  assert.equal(await hint.count(), 0);
  await page.goBack();
  await waitForNodes(SHOP);
  await page.getByRole("button", { name: "Zoom in" }).click();
  await both();
  await arrived();
  await hint.waitFor();
});

test("the reason for an empty map is beside the details", async () => {
  await openChangeable();
  await select(WEB);
  live.remove(...SHOP.map(live.named));
  const reason = page.getByRole("status").filter({ hasText: "Nothing to show in Containers" });
  const [left, right] = [await reason.boundingBox(), await panel(WEB).boundingBox()];
  assert.ok(left.x > 0 && left.x + left.width < right.x, JSON.stringify({ left, right }));
});

// All routes of the peer must agree on the silent host and on the time, so this test uses the mock peer.
test("nodes of a silent host stay on the map and show their age by the peer's clock", async () => {
  mock.clockOffsetMs = 3_600_000;
  // The last peer only shows the map, like `scope open`.
  mock.peers = { tokyo: "live", osaka: "live", "": "live" };
  mock.byName("redis").labelMinor = "osaka";
  mock.isMatch = ({ stale }) => stale !== undefined;
  await openMock();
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
  await openChangeable();
  const shot = () => page.locator("canvas").screenshot();
  const looks = [await shot()];
  const since = new Date(Date.now() - 60_000).toISOString();
  for (const state of ["suspect", "gone"]) {
    live.put({ ...live.named(WEB), stale: { state, since } });
    await node(WEB)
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
  await openChangeable();
  live.put(...loners());
  const { x, width } = await button("out of view").boundingBox();
  assert.ok(x > 0 && x + width < 390);
});

test("containers that live for seconds are one node that stays in place", async () => {
  // The page must not notice if a busy machine makes a run long.
  await page.addInitScript(() => (performance.now = () => 0));
  await openChangeable();
  await button("Zoom out").click();
  const seen = new Set();
  for (const run of [1, 2, 3, 4]) {
    const check = container(`check${run}`, { rank: "curl", adjacency: [live.named(API).id] });
    live.put(check);
    await waitForTexts(page, [run === 1 ? "check1" : `curl ×${run}`]);
    live.remove(check);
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
  await openChangeable();
  const late = container("late");
  live.put(late);
  await node("late").waitFor({ state: "attached" });
  live.put({ ...late, adjacency: [live.named(API).id] });
  const all = await places();
  assert.ok(Number(all.late[1]) < Number(all[API][1]));
});

test("a renamed node has its new name on the map", async () => {
  await openChangeable();
  live.put({ ...live.named(REDIS), label: "cache" });
  await waitForTexts(page, ["cache"], ["redis"]);
});

test("a kiosk shows the whole map after it has grown", async () => {
  await openChangeable(undefined, "#/containers?screen=kiosk");
  await page.getByText(/^Live · /).waitFor();
  const names = Array.from({ length: 16 }, (_, i) => `new${"abcdefghijklmnop"[i]}`);
  const adjacency = [live.named(REDIS).id];
  live.put(...names.map((name) => container(name, { values: { compose_project: name }, adjacency })));
  await page.waitForFunction((names) => {
    // Without input, the kiosk would fit the map after a minute anyway.
    dispatchEvent(new Event("pointermove"));
    const { width, height } = document.querySelector("canvas");
    const visible = window.mapTexts.filter(({ x, y }) => Math.min(x, y, width - x, height - y) > 0);
    return names.every((name) => visible.some(({ text }) => text === name));
  }, names);
});
