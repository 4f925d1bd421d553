/** Tests of the built page in Chromium, against the real server. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { chooseInMenu, chooseInView, openMenu, waitForChoice } from "./bars.mjs";
import { API, demo, editJson, freezeLive, open, PROXY, REDIS, SHOP, WEB } from "./demo-fixture.mjs";
import { startDemo } from "./demo.mjs";
import {
  afterTest,
  assertAccessible,
  ignoreErrors,
  node,
  page,
  panel,
  places,
  select,
  waitForNodes,
} from "./fixture.mjs";
import { clickNode } from "./map-texts.mjs";

const HOSTS = ["vm-1", "vm-2", "The Internet", "api.stripe.com"];
/** A text that only the details of the container have. */
const WEB_COMMAND = "/usr/local/bin/web --config";

const searchBox = () => page.getByRole("combobox", { name: "Search the map" });

test("the page lists the nodes and their connections, and ignores unknown fields", async () => {
  await freezeLive((_, named) => (named(WEB).fieldOfANewerPeer = { value: 1 }));
  await open();
  assert.equal(
    await node(WEB).getByRole("button").textContent(),
    `${WEB}, vm-1.example.org, container, 1 client, 2 servers`,
  );
  assert.match(await node(WEB).textContent(), /connects to\s.*shop-api-1/);
  const at = await places();
  assert.ok(Number(at[REDIS][1]) > Number(at[PROXY][1]), "clients are above servers");
});

test("a click on a node opens its details, and a click on the background closes them", async () => {
  await open();
  await clickNode(page, "proxy");
  await panel(PROXY).waitFor();
  await page.locator("canvas").click({ position: { x: 30, y: 300 } });
  await panel(PROXY).waitFor({ state: "detached" });
});

test("details show data and links to other nodes, and Back and esc return", async () => {
  await open();
  await select(WEB);
  await panel(WEB).getByText(WEB_COMMAND).waitFor();
  await panel(WEB)
    .getByRole("img", { name: /^CPU, last two minutes/ })
    .waitFor();
  await panel(WEB)
    .getByRole("table", { name: "Uses" })
    .getByRole("button", { name: API, exact: true })
    .click();
  await panel(API).waitFor();
  await panel(API).getByRole("button", { name: "Host vm-1.example.org", exact: true }).click();
  const processes = panel("vm-1").getByRole("table", { name: "Processes" });
  await processes.waitFor();
  assert.equal(await processes.getByRole("rowheader").count(), 5, "the host has seven processes");
  await panel("vm-1").getByRole("button", { name: "Show in Hosts" }).click();
  await waitForNodes(HOSTS);
  await page.goBack();
  await waitForNodes(SHOP);
  await panel("vm-1").getByRole("button", { name: "Back" }).click();
  await panel(API).waitFor();
  await page.keyboard.press("Escape");
  await panel(WEB).waitFor();
  await page.keyboard.press("Escape");
  await panel(WEB).waitFor({ state: "detached" });
});

test("a copied link opens the same view", async () => {
  const url = await open();
  await select(API);
  await chooseInView(page, "Memory");
  const { hash } = new URL(page.url());
  await page.goto("about:blank");
  await open(hash, url);
  await panel(API).waitFor();
  await waitForChoice(page, "Memory");
});

test("the search marks the nodes that the peer finds, and esc clears it", async () => {
  await open();
  await page.keyboard.press("/");
  const cases = [
    ["redis", "1 of 7"],
    ["image:example.org", "2 of 7"],
    ["cpu > 1000%", "0 of 7"],
    ["-redis", "6 of 7"],
  ];
  for (const [query, found] of cases) {
    await searchBox().fill(query);
    await page.getByRole("search").getByText(found).waitFor();
  }
  assert.match(page.url(), /q=-redis/);
  await page.keyboard.press("Escape");
  assert.equal(await searchBox().inputValue(), "");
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
  await choose(/^example.org\/shop\/api:5.2/);
  assert.equal(await searchBox().inputValue(), "image:example.org/shop/api:5.2 ");
  const reason = "image: example.org/shop/api:5.2";
  await pointAt(reason, "api", -40);
  await page.getByRole("option", { name: `${API} ${reason}` }).click();
  await panel(API).waitFor();
  await searchBox().fill("cpu > x");
  await page.getByRole("alert").getByText("A number of percent is needed here").waitFor();
  ignoreErrors("400");
});

test("options change the map, and the back button restores it", async () => {
  await open();
  await chooseInView(page, "Stopped");
  await page.getByRole("heading", { name: /^Nothing/ }).waitFor();
  await waitForNodes([]);
  assert.match(page.url(), /stopped=stopped/);
  await page.goBack();
  await waitForNodes(SHOP);
});

test("groupings and topologies have their own maps, and the back button returns", async () => {
  await open();
  await chooseInView(page, "by image");
  await waitForNodes([
    "traefik",
    "example.org/shop/web",
    "example.org/shop/api",
    "postgres",
    "redis",
    "The Internet",
    "api.stripe.com",
  ]);
  await page
    .getByRole("navigation")
    .getByRole("button", { name: /^Hosts/ })
    .click();
  await page.getByRole("columnheader", { name: "Disk" }).waitFor();
  await chooseInView(page, "Map");
  await waitForNodes(HOSTS);
  await page.goBack();
  await page.goBack();
  await page.goBack();
  await waitForNodes(SHOP);
});

test("the chosen theme is remembered", async () => {
  const url = await open();
  const dark = () =>
    page.evaluate(() => getComputedStyle(document.body).backgroundColor === "rgb(13, 17, 25)");
  assert.equal(await dark(), false);
  await chooseInMenu(page, "Switch to the dark theme");
  assert.equal(await dark(), true);
  await open("", url);
  assert.equal(await dark(), true);
});

test("the map stays visible while the peer is away, and the page reconnects by itself", async () => {
  const first = await startDemo(5);
  afterTest(first.stop);
  await open("", first.url);
  const before = await places();
  await first.stop();
  await page.getByText(/^Reconnecting/).waitFor();
  await page.getByRole("alert").waitFor();
  await waitForNodes(SHOP);
  const larger = await startDemo(6, new URL(first.url).port);
  afterTest(larger.stop);
  await page.getByText("Live", { exact: true }).waitFor();
  await waitForNodes([...SHOP, "shop-worker-1"]);
  const after = await places();
  // Web and redis have other ids in the larger demo.
  for (const label of SHOP.filter((label) => label !== WEB && label !== REDIS))
    assert.deepEqual(after[label], before[label], label);
});

test("an empty map shows the reason", async () => {
  await freezeLive((message) => Object.assign(message, { nodes: [], metrics: [], edges: undefined }));
  await editJson("**/api/probes", (probes) => {
    probes.length = 1;
    const docker = probes[0].sources.find(({ name }) => name === "docker");
    Object.assign(docker, { state: "off", reason: "not reachable at /var/run/docker.sock" });
  });
  await page.goto(`${await demo()}#/containers`);
  await page.getByRole("heading", { name: "Nothing to show in Containers" }).waitFor();
  await page.getByText("docker: not reachable at /var/run/docker.sock").waitFor();
  await page.getByRole("button", { name: "1 source with problems" }).waitFor();
});

/**
 * Starts a reverse proxy for the default demo, and returns its origin. `rewrite` gets the head of each request. It returns the head
 * for the demo, or `null` to refuse the request.
 */
async function startProxy(rewrite) {
  const { port } = new URL(await demo());
  const proxy = createServer((client) => {
    client.on("error", () => client.destroy());
    client.once("data", (request) => {
      // The next request must have its own connection, because only the first one is rewritten.
      const head = rewrite(request.toString().replace("Connection: keep-alive", "Connection: close"));
      if (head === null) return void client.end("HTTP/1.1 403 Refused\r\nconnection: close\r\n\r\n");
      const server = connect(port, "127.0.0.1");
      server.write(head);
      pipeline(client, server, client, () => undefined);
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  afterTest(() => proxy.close());
  return `http://127.0.0.1:${proxy.address().port}`;
}

test("the page works below a path prefix", async () => {
  const origin = await startProxy((head) =>
    head.startsWith("GET /tools/scope/") ? head.replace("/tools/scope", "") : null,
  );
  await open("", `${origin}/tools/scope/`);
  await select(WEB);
  await panel(WEB).getByText(WEB_COMMAND).waitFor();
});

test("the map is also live if a proxy blocks WebSockets, and the page says what does not work then", async () => {
  const origin = await startProxy((head) => (head.includes("Upgrade: websocket") ? null : head));
  await open("#/containers?view=table&columns=docker_cpu_total_usage", origin);
  await page.getByText("a proxy blocks WebSockets, so logs and terminals do not work").waitFor();
  await page.getByRole("gridcell", { name: "%" }).first().waitFor();
  const first = await page.getByRole("grid").textContent();
  await page.waitForFunction((first) => document.querySelector('[role="grid"]').textContent !== first, first);
  await page.goto("about:blank");
  ignoreErrors("403");
});

test("the page says what is wrong if a proxy passes on neither WebSockets nor event streams", async () => {
  await page.goto(await startProxy((head) => (head.startsWith("GET /api/live") ? null : head)));
  await page.getByText("it must pass on the header").waitFor();
  await page.goto("about:blank");
  ignoreErrors("403");
});

test("a peer without a store of changes has no button for changes, and gets no queries", async () => {
  const asked = [];
  page.on("request", (request) => request.url().includes("api/changes") && asked.push(request.url()));
  await editJson("**/api", ({ capabilities }) => (capabilities.changes = false));
  await open("#/containers?panel=changes");
  await (await openMenu(page)).getByText("served by").waitFor();
  const parts = [
    page.getByRole("button", { name: "Changes", exact: true }),
    page.getByRole("region", { name: "Changes" }),
  ];
  assert.deepEqual([await parts[0].count(), await parts[1].count(), asked], [0, 0, []]);
});

test("? opens the help, and esc closes it", async () => {
  await open();
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Help" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("dialog", { name: "Help" }).waitFor({ state: "hidden" });
});

/** Adds what the mesh of a demo lacks: it is open, and has a DNS name, a link, a peer that is behind, and a suspect one. */
async function varyMesh(problems = []) {
  await editJson("**/api", (about) => {
    Object.assign(about, { openMesh: true, meshProblems: problems.length });
    Object.assign(about.peers, { live: about.peers.live - 1, suspect: 1 });
  });
  await editJson("**/api/peers", (report) => {
    const [, linked, behind, suspect, gone] = report.peers;
    Object.assign(report.mesh, { open: true, problems });
    report.discovery = [{ name: "scope.weave.local", state: "no such name", addresses: [] }];
    for (const peer of report.peers) peer.addresses = ["192.0.2.7:4030"];
    linked.link = {
      address: "192.0.2.11:4030",
      direction: "outgoing",
      rttMs: 0.42,
      bytesIn: 123_456,
      bytesOut: 9_876_543,
    };
    behind.lag = 2;
    Object.assign(suspect, { life: "suspect", lastHeardMs: 9000 });
    gone.lastHeardMs = 185_000;
  });
}

test("the peers panel opens by click, key or link, and closes with esc", async () => {
  const problems = [];
  await varyMesh(problems);
  const url = await demo(50);
  await page.goto(url);
  const bar = page.getByRole("button", { name: /^2 of 4 hosts not responding/ });
  await bar.click();
  const peers = page.getByRole("region", { name: "Hosts that run scope" });
  await peers.getByText("Not secured: anyone with a private or allowed address can join").waitFor();
  assert.match(page.url(), /panel=peers/);
  assert.equal(await bar.getAttribute("aria-expanded"), "true");
  assert.match(await bar.textContent(), /not secured/);
  const rows = await peers
    .getByRole("row")
    .evaluateAll((all) =>
      all.slice(1).map((row) => [...row.cells].map((cell) => cell.textContent.replace(/\s+/g, " ").trim())),
    );
  const { version } = await (await fetch(`${url}api`)).json();
  const report = await (await fetch(`${url}api/peers`)).json();
  const names = report.peers.map(({ host, id }) => `${host} …${id.slice(-6)}`.trim());
  assert.deepEqual(rows, [
    [names[0], "live", "192.0.2.7:4030 this host", version, "up to date", "", "", ""],
    [names[1], "live", "192.0.2.11:4030 outgoing", version, "up to date", "0.42 ms", "121 KB", "9.42 MB"],
    [names[2], "live", "192.0.2.7:4030 via other hosts", version, "2 versions behind", "", "", ""],
    [names[3], rows[3][1], "192.0.2.7:4030", version, "up to date", "", "", ""],
    [names[4], "gone last contact 3 min ago", "192.0.2.7:4030", version, "up to date", "", "", ""],
  ]);
  assert.match(rows[3][1], /^suspect last contact \d+ s ago$/);
  await peers.getByText("scope.weave.local").waitFor();
  problems.push("another machine uses this peer's key");
  await peers.getByText("another machine uses this peer's key").waitFor();
  await page.getByRole("button", { name: /1 network problem/ }).waitFor();
  const { hash } = new URL(page.url());
  await page.keyboard.press("Escape");
  await peers.waitFor({ state: "detached" });
  assert.equal(
    await page.evaluate(() => document.activeElement.id),
    "peers-button",
    "the focus is back on the button that opened the panel",
  );
  await page.goto("about:blank");
  await page.goto(url + hash);
  await peers.getByRole("button", { name: "vm-2" }).click();
  await page.getByRole("complementary").waitFor();
  await page.locator("canvas").click({ position: { x: 5, y: 60 } });
  await page.getByRole("complementary").waitFor({ state: "detached" });
  await peers.waitFor();
  await page.keyboard.press("p");
  await peers.waitFor({ state: "detached" });
});

const edgeCard = (source, target) =>
  page.getByRole("complementary", { name: `Details of ${source} → ${target}` });
const edgeButton = (table, label) =>
  page.getByRole("table", { name: table }).getByRole("button", { name: `Connections with ${label}` });

/**
 * Moves the pointer down from a point `offset` pixels below the name of a node, until the tooltip contains `text`. Returns the position
 * of the pointer.
 */
async function pointAt(text, name, offset = 0) {
  const start = await (
    await page.waitForFunction((name) => window.mapTexts.find(({ text }) => text === name), name)
  ).jsonValue();
  const box = await page.locator("canvas").boundingBox();
  const x = box.x + start.x;
  for (let y = box.y + start.y + offset; y < box.y + box.height; y += 4) {
    await page.mouse.move(x, y);
    const tip = page.locator(".tip");
    if ((await tip.count()) > 0 && (await tip.textContent()).includes(text)) return { x, y };
  }
  throw new Error(`no tooltip on the map contains "${text}"`);
}

test("an edge shows its traffic in a tooltip, and its details after a click", async () => {
  const traffic = { open: 3, sent: 1200, received: 53_000, requestRate: 40 };
  await freezeLive(({ edges }) =>
    Object.entries(traffic).forEach(([name, value]) => edges[name].fill(value)),
  );
  // An edge of a demo has one relation, without translated addresses.
  const variants = [
    { via: "10.0.0.2:8080", masquerade: "10.0.0.1" },
    { protocol: "udp" },
    {},
    {},
    {},
    {},
    {},
  ];
  let changed = {};
  await editJson("**/api/edge/**", (edge) => {
    const relations = variants.map((variant, i) => ({ ...edge.relations[0], port: 52 + i, ...variant }));
    Object.assign(edge, traffic, { relations }, changed);
  });
  await open();
  const before = await places();
  const { x, y } = await pointAt("web → redis", "web");
  // The text is in the tooltip and in an element for screen readers.
  assert.equal(
    await page.getByText("web → redis · 3 open · 52.9 KB/s · 40 requests/s", { exact: true }).count(),
    2,
  );
  assert.equal(await page.locator("canvas").evaluate((canvas) => canvas.style.cursor), "pointer");
  await page.mouse.click(x, y);
  const card = edgeCard(WEB, REDIS);
  await card.getByText("Confirmed: both ends report this connection.").waitFor();
  await card.getByText("51.8 KB/s", { exact: true }).first().waitFor();
  const table = card.getByRole("table", { name: "Connections" });
  assert.equal(await table.getByRole("rowheader").count(), 5);
  await card.getByRole("button", { name: "Show 2 more" }).click();
  assert.equal(await table.getByRole("rowheader").count(), 7);
  await table.getByText("client connects to 10.0.0.2:8080 · server sees client as 10.0.0.1").waitFor();
  await table.getByText("udp:53").waitFor();
  assert.deepEqual(await places(), before, "no node moves");
  changed = { confirmed: false, fading: true, lastSeen: new Date(Date.now() - 12_000).toISOString() };
  await card.getByText("Reported by one end only. The other end's host does not run scope").waitFor();
  await card.getByText(/^Last seen [1-5][0-9] s ago\. It will disappear from the map/).waitFor();
  await page.route("**/api/edge/**", (route) => route.fulfill({ status: 404 }));
  await card.getByText("This connection no longer exists. Below is its last known state.").waitFor();
  await card.getByRole("heading").getByRole("button", { name: REDIS }).click();
  await panel(REDIS).getByRole("button", { name: "Back" }).click();
  await card.waitFor();
  await page.keyboard.press("Escape");
  await card.waitFor({ state: "detached" });
  ignoreErrors("status of 404");
});

test("a tap near an edge opens it, and a node has priority over its edges", async () => {
  await open();
  const { x, y } = await pointAt("web → redis", "web");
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
  await tap(x - 12, y + 4);
  await edgeCard(WEB, REDIS).waitFor();
  await page.keyboard.press("Escape");
  await edgeCard(WEB, REDIS).waitFor({ state: "detached" });
  // The edge begins near (x, y), just below the shape of web. This tap is higher, on the shape.
  const radius = 27;
  await tap(x, y - radius - 8);
  await panel(WEB).waitFor();
});

test("an edge can be opened by keyboard and by link", async () => {
  const url = await open();
  await select(WEB);
  await edgeButton("Uses", API).focus();
  await page.keyboard.press("Enter");
  await edgeCard(WEB, API).getByText("Confirmed: both ends").waitFor();
  const { hash } = new URL(page.url());
  await page.keyboard.press("Escape");
  await edgeButton("Used by", PROXY).focus();
  await page.keyboard.press("Enter");
  await edgeCard(PROXY, WEB).waitFor();
  await page.goto("about:blank");
  await open(hash, url);
  await edgeCard(WEB, API).getByRole("table", { name: "Connections" }).waitFor();
  await page.keyboard.press("Escape");
  await panel(WEB).waitFor();
});

test("the line mode changes the edges and the link, but moves no node", async () => {
  // New metrics would change the picture too.
  await freezeLive();
  await open();
  const shot = async () => {
    await page.evaluate(
      () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
    );
    return (await page.locator("canvas").screenshot()).toString("base64");
  };
  const [before, plain] = [await places(), await shot()];
  await chooseInView(page, "Connections");
  await page.waitForURL(/lines=connections/);
  const connections = await shot();
  await page.keyboard.press("l");
  await page.waitForURL(/lines=traffic/);
  const traffic = await shot();
  assert.equal(new Set([plain, connections, traffic]).size, 3);
  assert.deepEqual(await places(), before);
  await page.reload();
  await waitForChoice(page, "Traffic");
});

test("a known service has its own glyph", async () => {
  const service = "api.stripe.com";
  await open();
  assert.match(await node(service).getByRole("button").textContent(), /^api.stripe.com, Stripe, outside/);
  await select(service);
  const glyphOf = (name) => panel(name).locator("svg .glyph").first().getAttribute("d");
  const payment = await glyphOf(service);
  await select("The Internet");
  assert.notEqual(await glyphOf("The Internet"), payment);
});

test("axe finds no problem, in both themes and with all panels", async () => {
  await page.goto(await demo(50));
  await select(WEB);
  await panel(WEB).getByText(WEB_COMMAND).waitFor();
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
      await edgeButton("Uses", API).click();
      await edgeCard(WEB, API).getByRole("table", { name: "Connections" }).waitFor();
    },
    () => chooseInMenu(page, "Switch to the dark theme"),
    async () => {
      await varyMesh();
      await page.keyboard.press("p");
      await page.getByRole("rowheader", { name: /^vm-4/ }).waitFor();
    },
    () => page.keyboard.press("?"),
  ];
  for (const reach of states) {
    await reach();
    await assertAccessible();
  }
});
