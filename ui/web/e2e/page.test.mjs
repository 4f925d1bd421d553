/** Tests of the built page in Chromium, against a mock peer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  assertAccessible,
  ignoreErrors,
  mock,
  node,
  open,
  page,
  panel,
  places,
  restartMock,
  select,
  url,
  waitForNodes,
} from "./fixture.mjs";
import { link, MockPeer, peer, probe } from "./mock.mjs";
import { container } from "./synthetic.mjs";

const metricChooser = () => page.getByRole("button", { name: "Fill nodes by" });
const searchBox = () => page.getByRole("combobox", { name: "Search nodes" });
/** A point over the uppermost node in the middle of the canvas. */
async function pointOver(box) {
  const x = box.x + box.width / 2;
  const cursor = () => page.locator("canvas").evaluate((canvas) => canvas.style.cursor);
  for (let y = box.y + 40; y < box.y + box.height; y += 8) {
    await page.mouse.move(x, y);
    if ((await cursor()) === "pointer") return { x, y: y + 8 };
  }
  throw new Error("there is no node in the middle of the canvas");
}

/** The host of each container, in tests with two hosts. */
const hostOf = (label) => (label === "redis" ? "osaka" : "tokyo");

test("the page lists the nodes and their connections", async () => {
  await open();
  assert.equal(
    await node("web").getByRole("button").textContent(),
    "web, tokyo, container, 1 client, 1 server",
  );
  assert.match(await node("web").textContent(), /connects to\s+api/);
  const at = await places();
  const [top, bottom] = [Number(at.client[1]), Number(at.redis[1])];
  assert.ok(bottom > top, "clients are above servers");
});

test("diffs add and remove nodes without moving the others", async () => {
  await open();
  const before = await places();
  const { id } = mock.byName("redis");
  mock.add(container("worker", { adjacency: [id] }), container("cron"));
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
  mock.add(container("cron"));
  await waitForNodes(["client", "web", "api", "redis", "cron"]);
  await places();
  assert.ok(before.equals(await page.screenshot({ clip })), "the pixels around the first node are the same");
});

test("a tidy-up is suggested when it helps, and the suggestion disappears afterwards", async () => {
  const [client, web] = mock.nodes.values();
  const chain = [...mock.nodes.values()];
  mock.nodes = new Map(chain.map((entry) => [entry.id, { ...entry, adjacency: [] }]));
  await open();
  mock.update(...chain);
  const offer = page.getByRole("button", { name: /^Tidy up for a clearer map/ });
  await offer.click();
  await offer.waitFor({ state: "detached" });
  const at = await places();
  assert.ok(Number(at[web.label][1]) > Number(at[client.label][1]), "a server is below its client");
});

test("a node can be dragged, and an update does not move it back", async () => {
  await open();
  const before = await places();
  const box = await page.locator("canvas").boundingBox();
  const { x, y } = await pointOver(box);
  await page.mouse.move(x, y);
  await page.mouse.down();
  await page.mouse.move(x + 200, y + 20, { steps: 4 });
  await page.mouse.up();
  await page.waitForFunction(
    (old) => document.querySelector('[data-label="client"]').dataset.x !== old,
    before.client[0],
  );
  const dragged = await places();
  mock.add(container("worker"));
  await waitForNodes(["client", "web", "api", "redis", "worker"]);
  const { worker, ...others } = await places();
  assert.ok(worker);
  assert.deepEqual(others, dragged);
  assert.deepEqual({ ...dragged, client: before.client }, before, "only one node has moved");
});

test("a click on a node opens its details, and a click on the background closes them", async () => {
  await open();
  const box = await page.locator("canvas").boundingBox();
  const { x, y } = await pointOver(box);
  await page.mouse.click(x, y);
  await panel("client").waitFor();
  await page.mouse.click(box.x + 30, box.y + 300);
  await panel("client").waitFor({ state: "detached" });
});

test("details show data and links to other nodes, and Back and esc return", async () => {
  await open();
  await select("web");
  await panel("web").getByText("nginx:latest").waitFor();
  await panel("web")
    .getByRole("img", { name: /^CPU, last two minutes/ })
    .waitFor();
  assert.equal(
    await panel("web").getByRole("table", { name: "Processes" }).getByRole("rowheader").count(),
    5,
  );
  await panel("web")
    .getByRole("table", { name: "Uses" })
    .getByRole("button", { name: "api", exact: true })
    .click();
  await panel("api").waitFor();
  await panel("api").getByRole("button", { name: "Host tokyo", exact: true }).click();
  await panel("tokyo").waitFor();
  await panel("tokyo").getByRole("button", { name: "Show in Hosts" }).click();
  await waitForNodes(["tokyo"]);
  await page.goBack();
  await waitForNodes(["client", "web", "api", "redis"]);
  await panel("tokyo").getByRole("button", { name: "Back" }).click();
  await panel("api").waitFor();
  await page.keyboard.press("Escape");
  await panel("web").waitFor();
  await page.keyboard.press("Escape");
  await panel("web").waitFor({ state: "detached" });
});

test("a copied link opens the same view", async () => {
  await open();
  await select("api");
  await metricChooser().click();
  await page.getByRole("menuitemradio", { name: "Memory" }).click();
  const { hash } = new URL(page.url());
  await page.goto("about:blank");
  await open(hash);
  await panel("api").waitFor();
  assert.match(await metricChooser().textContent(), /Memory$/);
});

test("the search marks the nodes that the peer finds, and esc clears it", async () => {
  await open();
  await page.keyboard.press("/");
  const cases = [
    ["redis", "1 of 4"],
    ["image:nginx", "1 of 4"],
    ["cpu > 1000%", "0 of 4"],
    ["-redis", "3 of 4"],
  ];
  for (const [query, found] of cases) {
    await searchBox().fill(query);
    await page.getByRole("search").getByText(found).waitFor();
  }
  assert.match(page.url(), /q=-redis/);
  await page.keyboard.press("Escape");
  assert.equal(await searchBox().inputValue(), "");
});

test("the search can hide all other nodes, and new nodes appear if they match", async () => {
  await open();
  await searchBox().fill("image:node");
  await page.getByRole("button", { name: "Hide all other nodes" }).click();
  await waitForNodes(["api"]);
  await page.getByText("3 hidden by the search").waitFor();
  mock.add(container("api-2", { image: "node" }), container("worker"));
  await waitForNodes(["api", "api-2"]);
  await page.reload();
  await waitForNodes(["api", "api-2"]);
  await searchBox().fill("nothing");
  await page.getByRole("button", { name: "Show all nodes" }).click();
  await waitForNodes(["client", "web", "api", "redis", "api-2", "worker"]);
});

test("the search suggests fields and values, says why a node matches, and what is wrong", async () => {
  await open();
  await page.keyboard.press("/");
  const choose = async (name) => {
    await page.getByRole("option", { name }).waitFor();
    await page.keyboard.press("ArrowDown");
    assert.match(await page.locator('[role="option"][aria-selected="true"]').textContent(), name);
    await page.keyboard.press("Enter");
  };
  await searchBox().fill("im");
  await choose(/^image:/);
  await choose(/^nginx:latest/);
  assert.equal(await searchBox().inputValue(), "image:nginx:latest ");
  await pointAt("image: nginx:latest");
  await page.getByRole("option", { name: "web image: nginx:latest" }).click();
  await panel("web").waitFor();
  await searchBox().fill("cpu > x");
  await page.getByRole("alert").getByText("A number of percent is needed here").waitFor();
  ignoreErrors("400");
});

test("options change the map, and the back button restores it", async () => {
  await open();
  await page.getByRole("button", { name: "Options" }).click();
  await page.getByRole("group", { name: "stopped" }).getByRole("button", { name: "Stopped" }).click();
  await waitForNodes(["old-job"]);
  assert.match(page.url(), /stopped=stopped/);
  await page.goBack();
  await waitForNodes(["client", "web", "api", "redis"]);
});

test("the list and the details show the state of a paused container", async () => {
  await open();
  mock.add(container("worker", { state: "Paused" }));
  await waitForNodes(["client", "web", "api", "redis", "worker"]);
  assert.equal(
    await node("worker").getByRole("button").textContent(),
    "worker, tokyo, paused, container, 0 clients, 0 servers",
  );
  await select("worker");
  await panel("worker").getByText("tokyo · paused").waitFor();
});

test("new options show the whole map, unless the user has zoomed", async () => {
  const lone = Array.from({ length: 60 }, (_, i) => container(`lone-${i}`));
  const before = mock.view.bind(mock);
  mock.view = (topology, params) =>
    params.get("stopped") === "both" ? [...before(topology, params), ...lone] : before(topology, params);
  const both = () =>
    page.getByRole("group", { name: "stopped" }).getByRole("button", { name: "Both" }).click();
  const hint = page.getByRole("button", { name: /out of view$/ });
  const arrived = () => node("lone-59").waitFor({ state: "attached" });
  await open();
  await page.getByRole("button", { name: "Options" }).click();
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

test("all tabs and options are visible at any width", async () => {
  await open();
  await page.getByRole("button", { name: "Options" }).click();
  for (const width of [820, 1280, 400]) {
    await page.setViewportSize({ width, height: 800 });
    const outside = await page.$$eval(".page > header button, .toolbar button, footer button", (buttons) =>
      buttons
        .filter((button) => !button.closest("[popover]") && getComputedStyle(button).display !== "none")
        .map((button) => [button.textContent.trim(), button.getBoundingClientRect()])
        .filter(([, box]) => box.left < 0 || box.right > innerWidth || box.width === 0)
        .map(([text]) => text),
    );
    assert.deepEqual(outside, [], `at ${width} px`);
  }
});

test("groupings and topologies have their own maps, and the back button returns", async () => {
  await open();
  await page.getByRole("button", { name: /^by image/ }).click();
  await waitForNodes(["alpine", "nginx", "node", "redis"]);
  await page
    .getByRole("navigation")
    .getByRole("button", { name: /^Hosts/ })
    .click();
  await waitForNodes(["tokyo"]);
  await page.goBack();
  await page.goBack();
  await waitForNodes(["client", "web", "api", "redis"]);
});

test("the chosen theme is remembered", async () => {
  await open();
  const dark = () =>
    page.evaluate(() => getComputedStyle(document.body).backgroundColor === "rgb(13, 17, 25)");
  assert.equal(await dark(), false);
  await page.getByRole("button", { name: "Switch to the dark theme" }).click();
  assert.equal(await dark(), true);
  await open();
  assert.equal(await dark(), true);
  await page.getByRole("button", { name: "Switch to the light theme" }).click();
});

test("the map stays visible while the peer is away, and the page reconnects by itself", async () => {
  await open();
  const before = await places();
  await mock.stop();
  await page.getByText(/^Reconnecting/).waitFor();
  await page.getByRole("alert").waitFor();
  await waitForNodes(["client", "web", "api", "redis"]);
  await restartMock();
  await page.getByText("Live", { exact: true }).waitFor();
  mock.add(container("late"));
  await waitForNodes(["client", "web", "api", "redis", "late"]);
  const after = await places();
  for (const label of Object.keys(before)) assert.deepEqual(after[label], before[label], label);
});

test("an empty map shows the reason", async () => {
  mock.nodes.clear();
  mock.probes = [probe("tokyo", "off", "not reachable at /var/run/docker.sock")];
  await page.goto(`${url}#/containers`);
  await page.getByRole("heading", { name: "Nothing to show in Containers" }).waitFor();
  const reason = page.getByText("docker: not reachable at /var/run/docker.sock");
  await reason.first().waitFor();
  assert.equal(await reason.count(), 2, "in the middle of the map and in the footer");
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

test("the page works below a path prefix", async () => {
  const below = new MockPeer({ prefix: "/tools/scope/" });
  try {
    await open("", await below.listen());
    await select("web");
    await panel("web").getByText("nginx:latest").waitFor();
  } finally {
    await below.stop();
  }
});

test("? opens the help, and esc closes it", async () => {
  await open();
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Help" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("dialog", { name: "Help" }).waitFor({ state: "hidden" });
});

test("nodes of a silent host stay on the map and show their age by the peer's clock", async () => {
  mock.clockOffsetMs = 3_600_000;
  // The last peer only shows the map, like `scope open`.
  mock.peers.push(peer("osaka", { link: link("192.0.2.11:4030") }), peer(""));
  mock.probes.push(probe("osaka", "ok", ""));
  mock.nodes = new Map([...mock.nodes].map(([id, one]) => [id, { ...one, labelMinor: hostOf(one.label) }]));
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
  await panel("redis").getByText("3 min ago · osaka").waitFor();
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

test("the peers panel opens by click, key or link, and closes with esc", async () => {
  mock.partition();
  await open();
  const bar = page.getByRole("button", { name: /^2 of 5 hosts not responding/ });
  await bar.click();
  const peers = page.getByRole("region", { name: "Peers of this mesh" });
  await peers.getByText("Open mesh: anyone who can reach the mesh port can join").waitFor();
  assert.match(page.url(), /panel=peers/);
  assert.equal(await bar.getAttribute("aria-expanded"), "true");
  assert.match(await bar.textContent(), /open mesh/);
  const rows = await peers
    .getByRole("row")
    .evaluateAll((all) =>
      all.slice(1).map((row) => [...row.cells].map((cell) => cell.textContent.replace(/\s+/g, " ").trim())),
    );
  assert.deepEqual(rows, [
    ["tokyo …xtokyo", "live", "192.0.2.7:4030 this peer", "0.1.0", "up to date", "", "", ""],
    [
      "osaka …xosaka",
      "live",
      "192.0.2.11:4030 outgoing",
      "0.1.0",
      "up to date",
      "0.42 ms",
      "121 KB",
      "9.42 MB",
    ],
    ["kobe …xxkobe", "live", "192.0.2.7:4030 via other peers", "0.1.0", "2 versions behind", "", "", ""],
    [rows[3][0], rows[3][1], "192.0.2.7:4030", "0.1.0", "up to date", "", "", ""],
    [rows[4][0], "gone last contact 3 min ago", "192.0.2.7:4030", "0.1.0", "up to date", "", "", ""],
  ]);
  assert.match(rows[3][1], /^suspect last contact \d+ s ago$/);
  await peers.getByText("scope.weave.local").waitFor();
  mock.mesh.problems = ["another machine uses this peer's key"];
  await peers.getByText("another machine uses this peer's key").waitFor();
  await page.getByRole("button", { name: /1 mesh problem/ }).waitFor();
  const { hash } = new URL(page.url());
  await page.keyboard.press("Escape");
  await peers.waitFor({ state: "detached" });
  assert.equal(
    await page.evaluate(() => document.activeElement.id),
    "peers-button",
    "the focus is back on the button that opened the panel",
  );
  await page.goto("about:blank");
  await open(hash);
  await peers.waitFor();
  await peers.getByRole("button", { name: "osaka" }).click();
  await page.getByRole("complementary").waitFor();
  await page.locator("canvas").click({ position: { x: 5, y: 5 } });
  await page.getByRole("complementary").waitFor({ state: "detached" });
  await peers.waitFor();
  await page.keyboard.press("p");
  await peers.waitFor({ state: "detached" });
});

const edgeCard = (source, target) =>
  page.getByRole("complementary", { name: `Details of ${source} → ${target}` });
const edgeButton = (table, label) =>
  page.getByRole("table", { name: table }).getByRole("button", { name: `Connections with ${label}` });

/** Moves the pointer down the middle of the map until the tooltip contains `text`. Returns the position of the pointer. */
async function pointAt(text) {
  const box = await page.locator("canvas").boundingBox();
  const x = box.x + box.width / 2;
  for (let y = box.y + 40; y < box.y + box.height; y += 4) {
    await page.mouse.move(x, y);
    const tip = page.locator(".tip");
    if ((await tip.count()) > 0 && (await tip.textContent()).includes(text)) return { x, y };
  }
  throw new Error(`no tooltip on the map contains "${text}"`);
}

test("an edge shows its traffic in a tooltip, and its details after a click", async () => {
  mock.edgeStats.set("web>api", { open: 3, sent: 1200, received: 53_000, confirmed: true, fading: false });
  await open();
  await page.getByRole("group", { name: "Lines" }).waitFor();
  const before = await places();
  const { x, y } = await pointAt("web → api");
  // The text is in the tooltip and in an element for screen readers.
  assert.equal(await page.getByText("web → api · 3 open · 52.9 KB/s", { exact: true }).count(), 2);
  assert.equal(await page.locator("canvas").evaluate((canvas) => canvas.style.cursor), "pointer");
  await page.mouse.click(x, y);
  const card = edgeCard("web", "api");
  await card.getByText("Confirmed: both ends report this connection.").waitFor();
  await card.getByText("51.8 KB/s", { exact: true }).first().waitFor();
  const table = card.getByRole("table", { name: "Connections" });
  assert.equal(await table.getByRole("rowheader").count(), 5);
  await card.getByRole("button", { name: "Show 2 more" }).click();
  assert.equal(await table.getByRole("rowheader").count(), 7);
  await table.getByText("client connects to 10.0.0.2:8080 · server sees client as 10.0.0.1").waitFor();
  await table.getByText("udp:53").waitFor();
  assert.deepEqual(await places(), before, "no node moves");
  mock.edgeStats.set("web>api", { open: 5, sent: 1, received: 2, confirmed: false, fading: true });
  await card.getByText("Reported by one end only. The other end's host does not run scope").waitFor();
  await card.getByText(/^Last seen 1[0-9] s ago\. It will disappear from the map/).waitFor();
  mock.edgeStats.set("web>api", null);
  await card.getByText("This connection no longer exists. Below is its last known state.").waitFor();
  await card.getByRole("heading").getByRole("button", { name: "api" }).click();
  await panel("api").waitFor();
  await panel("api").getByRole("button", { name: "Back" }).click();
  await card.waitFor();
  await page.keyboard.press("Escape");
  await card.waitFor({ state: "detached" });
  ignoreErrors("status of 404");
});

test("a tap near an edge opens it, and a node has priority over its edges", async () => {
  await open();
  await page.getByRole("group", { name: "Lines" }).waitFor();
  const { x, y } = await pointAt("client → web");
  const tap = (clientX, clientY) =>
    page.locator("canvas").evaluate(
      (canvas, at) => {
        // Capturing a synthetic pointer would throw an error.
        canvas.setPointerCapture = () => undefined;
        for (const type of ["pointerdown", "pointerup"])
          canvas.dispatchEvent(new PointerEvent(type, { pointerType: "touch", ...at }));
      },
      { clientX, clientY },
    );
  await tap(x + 12, y + 4);
  await edgeCard("client", "web").waitFor();
  await page.keyboard.press("Escape");
  await edgeCard("client", "web").waitFor({ state: "detached" });
  // The edge begins near (x, y), just below the client's shape. This tap is higher, on the shape.
  const radius = 27;
  await tap(x, y - radius - 8);
  await panel("client").waitFor();
});

test("an edge can be opened by keyboard and by link", async () => {
  mock.edgeStats.set("web>api", { confirmed: true, fading: false });
  await open();
  await select("web");
  await edgeButton("Uses", "api").focus();
  await page.keyboard.press("Enter");
  await edgeCard("web", "api").getByText("Confirmed: both ends").waitFor();
  const { hash } = new URL(page.url());
  await page.keyboard.press("Escape");
  await edgeButton("Used by", "client").focus();
  await page.keyboard.press("Enter");
  await edgeCard("client", "web").waitFor();
  await page.goto("about:blank");
  await open(hash);
  await edgeCard("web", "api").getByRole("table", { name: "Connections" }).waitFor();
  await page.keyboard.press("Escape");
  await panel("web").waitFor();
});

test("the line mode changes the edges and the link, but moves no node", async () => {
  mock.edgeStats.set("client>web", { open: 1, sent: 10, received: 0, confirmed: true, fading: false });
  mock.edgeStats.set("web>api", { open: 5000, sent: 10, received: 0, confirmed: true, fading: false });
  mock.edgeStats.set("api>redis", { open: 1, sent: 1e8, received: 0, confirmed: true, fading: false });
  await open();
  const lines = page.getByRole("group", { name: "Lines" });
  const shot = async () => {
    await page.evaluate(
      () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
    );
    return (await page.locator("canvas").screenshot()).toString("base64");
  };
  await lines.waitFor();
  const [before, plain] = [await places(), await shot()];
  await lines.getByRole("button", { name: "Connections" }).click();
  assert.match(page.url(), /lines=connections/);
  const connections = await shot();
  await page.keyboard.press("l");
  assert.match(page.url(), /lines=traffic/);
  const traffic = await shot();
  assert.equal(new Set([plain, connections, traffic]).size, 3);
  assert.deepEqual(await places(), before);
  await page.reload();
  await lines.locator('[aria-pressed="true"]', { hasText: "Traffic" }).waitFor();
});

test("a known service has its own glyph", async () => {
  const service = (icon) => ({
    id: "service-db",
    label: "db.example.net",
    labelMinor: "Example Cloud",
    rank: "db.example.net",
    shape: "cloud",
    pseudo: true,
    adjacency: [],
    icon,
  });
  mock.add(service("database"));
  await page.goto(url);
  await waitForNodes(["client", "web", "api", "redis", "db.example.net"]);
  await places();
  assert.match(
    await node("db.example.net").getByRole("button").textContent(),
    /^db.example.net, Example Cloud, outside/,
  );
  await select("db.example.net");
  const mark = () => panel("db.example.net").locator("svg .glyph").first().getAttribute("d");
  const database = await mark();
  mock.update(service("unheard-of"));
  await page.waitForFunction(
    (was) => document.querySelector("aside svg .glyph")?.getAttribute("d") !== was,
    database,
  );
});

test("axe finds no problem, in both themes and with all panels", async () => {
  await open();
  await select("web");
  await panel("web").getByText("nginx:latest").waitFor();
  const states = [
    async () => {
      await searchBox().fill("web");
      await page.getByRole("option").first().waitFor();
    },
    async () => {
      await page.keyboard.press("Escape");
      await page.keyboard.press("Escape");
    },
    async () => {
      await edgeButton("Uses", "api").click();
      await edgeCard("web", "api").getByRole("table", { name: "Connections" }).waitFor();
    },
    () => page.getByRole("button", { name: "Switch to the dark theme" }).click(),
    async () => {
      mock.partition();
      await page.keyboard.press("p");
      await page.getByRole("rowheader", { name: /^nagoya/ }).waitFor();
    },
    () => page.keyboard.press("?"),
  ];
  for (const reach of states) {
    await reach();
    await assertAccessible();
  }
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Switch to the light theme" }).click();
});
