/** Tests the time strip and the past. A demo has no past yet, so most tests use the mock peer and its `recordIncident`. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { chooseInView, menuButton, openMenu, openView } from "./bars.mjs";
import { startProgram } from "./demo.mjs";
import { afterTest, assertAccessible, ignoreErrors, page, places, select, waitForNodes } from "./fixture.mjs";
import { mock, url } from "./mock-fixture.mjs";
import { historyOf } from "./history-strip.mjs";
import { mapTexts, waitForTexts } from "./map-texts.mjs";
import { MINUTE_MS, recordIncident } from "./mock-history.mjs";

const LIVE = ["client", "web", "api", "redis", "mailer", "backup"];
const JOINED = ["client", "web", "api", "redis", "cron", "backup"];
const START = ["client", "web", "api", "redis", "cron"];

let history;
let times;
let ui;

beforeEach(() => {
  // The page must not use the browser's clock.
  mock.clockOffsetMs = -3 * 24 * 60 * MINUTE_MS;
  ({ history, times } = recordIncident(mock));
  ui = historyOf(page);
});

const iso = (atMs) => new Date(atMs).toISOString();
const requestsOf = (path) => history.requests.filter(({ pathname }) => pathname.startsWith(`/api/${path}`));
const entries = () => page.evaluate(() => window.history.length);

async function openLive(hash = "") {
  await page.goto(url + hash);
  await waitForNodes(LIVE);
  await page.getByRole("contentinfo").getByText("Live", { exact: true }).waitFor();
  await ui.open();
  await ui.slider().waitFor();
}

test("a drag asks for one map at a time, skips the times between, and is one entry in the browser's history", async () => {
  await openLive();
  const streamClosed = new Promise((resolve) => [...mock.clients][0].socket.on("close", resolve));
  const before = await entries();
  let release;
  const released = new Promise((resolve) => (release = resolve));
  history.beforeMap = () => released;
  await ui.slider().hover();
  await page.mouse.down();
  await page.mouse.move(...(await ui.pointOf(times.joined + 1.5 * MINUTE_MS)), { steps: 12 });
  await page.mouse.up();
  await streamClosed;
  release();
  await waitForNodes(JOINED);
  const atMs = await ui.waitForTime(times.joined, times.replaced);
  const asked = requestsOf("history/map").map(({ searchParams }) => searchParams);
  assert.deepEqual(
    [asked.length, Date.parse(asked[1].get("timestamp")), asked[1].has("since")],
    [2, atMs, true],
  );
  assert.equal(await entries(), before + 1);
  assert.equal(mock.clients.size, 0);
  await ui.strip.getByText(/\d\d:\d\d:\d\d, 2[89] minutes ago$/).waitFor();

  await page.goBack();
  await waitForNodes(LIVE);
  await page.goForward();
  await waitForNodes(JOINED);
  await page.keyboard.press("Shift+L");
  await waitForNodes(LIVE);
  assert.ok(Number.isNaN(ui.timeInAddress("time")));
});

test("arrow keys go from change to change, and no node moves, even after a moment that is not recorded", async () => {
  await openLive();
  const known = await places();
  const expectMap = async (labels) => {
    await waitForNodes(labels);
    for (const [label, place] of Object.entries(await places()))
      assert.deepEqual(place, (known[label] ??= place), label);
  };
  const onScreen = async () => {
    await waitForTexts(page, ["redis"]);
    const { x, y } = (await mapTexts(page)).find(({ text }) => text === "redis");
    return [x, y, await page.locator("canvas").boundingBox()];
  };
  const first = await onScreen();
  for (const atMs of [times.killed, times.cut, times.replaced, times.joined]) {
    await page.keyboard.press("ArrowLeft");
    await ui.waitForTime(atMs);
  }
  await expectMap(JOINED);
  assert.notDeepEqual(known.cron, known.mailer);

  await ui.type("42m");
  await page.getByRole("heading", { name: "This moment is not recorded" }).waitFor();
  await ui.slider().and(page.locator(":focus")).waitFor();
  await ui.button("Previous change").click();
  await expectMap(START);
  await ui.slider().press("ArrowLeft");
  await ui.strip.getByText("No earlier change").waitFor();
  await page.keyboard.press("ArrowRight");
  await page.keyboard.press("ArrowRight");
  await ui.waitForTime(times.replaced);
  await expectMap(LIVE);
  assert.deepEqual(await onScreen(), first);

  await ui.type("yesterday");
  await ui.strip.getByRole("alert").getByText("Type a time such as").waitFor();
});

test("details, search, table and counts are those of the moment, and the past has no controls", async () => {
  await page.goto(`${url}#token=logs`);
  await menuButton(page, "Logged in").waitFor();
  await openLive("#/containers?columns=docker_container_uptime");
  await select("web");
  const controls = ui.details("web").getByRole("button", { name: "Logs", exact: true });
  await controls.click();
  const logs = page.getByRole("region", { name: "Logs: web", exact: true });
  await logs.waitFor();
  await ui.type(iso(times.killed + 2 * MINUTE_MS));
  await ui.details("web").getByText("As it was at").waitFor();
  assert.deepEqual([await controls.count(), await logs.isVisible()], [0, false]);
  await ui.node("backup").getByText("no data for 2 min").waitFor({ state: "attached" });

  await select("mailer");
  await ui.type(iso(times.start));
  await ui.details("mailer").getByText("This is not on the map of").waitFor();
  await page.getByRole("button", { name: "Close" }).click();
  await page.getByText("Unknown at this moment: kyoto").waitFor();
  await (await openView(page)).getByText("by image (5)").waitFor({ state: "attached" });
  await page.keyboard.press("Escape");
  await page.getByRole("combobox", { name: "Search the map" }).fill("cron");
  await page.getByText("1 of 5").waitFor();
  // The peer has sent this node only once, at a later moment.
  await page.getByRole("combobox", { name: "Search the map" }).fill("client");
  await chooseInView(page, "Table");
  await page.getByRole("row", { name: "client" }).getByText("1h 5m").waitFor();
  await ui.button("Back to live").click();
  await logs.waitFor();

  await page.goto(`${url}#/hosts?time=${iso(times.start)}`);
  await waitForTexts(page, ["kyoto", "unknown"]);
  await page.goto(
    `${url}#/containers?time=${iso(times.start)}&edge=containers~${["api", "redis"].map((label) => history.states[0].containers.find((node) => node.label === label).id).join("~")}`,
  );
  await ui.details("api → redis").getByText("both ends report").waitFor();
  ignoreErrors("status of 404");
});

test("a comparison marks and lists the differences on a map that does not move", async () => {
  await page.goto(`${url}#/containers?time=${iso(times.joined)}`);
  await waitForNodes(JOINED);
  const before = await places();
  await ui.button("Compare").click();
  await waitForNodes([...JOINED, "mailer"]);
  const { mailer, ...others } = await places();
  assert.deepEqual([others, mailer.length], [before, 2]);
  await ui.differences.getByRole("button", { name: "2 new 3 gone 2 changed" }).waitFor();
  const texts = await ui.differences.getByRole("listitem").allInnerTexts();
  assert.deepEqual(
    texts.map((text) => text.replace(/\s+/g, " ").trim()),
    [
      "new: mailer tokyo",
      "new: mailer → redis connection",
      "gone: cron tokyo",
      "gone: api → redis connection",
      "gone: cron → redis connection",
      "changed: api osaka Replaced Image: api:1.4 → api:1.5",
      "changed: backup kyoto Fell silent",
    ],
  );
  await ui.node("cron").and(page.locator('[data-mark="gone"]')).waitFor({ state: "attached" });
  await ui.differences.getByRole("button", { name: "gone: cron tokyo" }).click();
  await ui.details("cron").getByText("Running for 1h 30m").waitFor();
  await assertAccessible();

  await ui.slider("Time to compare with").press("ArrowLeft");
  await page.keyboard.press("ArrowLeft");
  await ui.waitForTime(times.cut, times.cut, "compare");
  await page.reload();
  await ui.differences.getByRole("button", { name: "2 new 3 gone 1 changed" }).waitFor();
  // Until it has both maps, the page asks for the details at the later moment.
  await ui.details("cron").getByText("Running for 1h 30m").waitFor();
  ignoreErrors("status of 404");
  await page.getByRole("button", { name: "Close" }).click();
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ width: 390, height: 780 });
  await assertAccessible();
  await ui.type(iso(times.gap));
  await page.getByText("is not recorded, so there is nothing to compare").waitFor();
});

test("the strip reports problems, exports its period, and charts reach back with their gaps", async () => {
  history.problem = "the disk is full";
  await openLive();
  await ui.strip.getByRole("alert").getByText("The disk is full.").waitFor();
  await page.mouse.move(...(await ui.pointOf(times.gap)));
  await ui.strip.getByText("not recorded").waitFor();
  await ui.button("15 min").click();

  await select("web");
  await ui.details("web").getByRole("button", { name: "All", exact: true }).click();
  const line = ui.details("web").getByRole("img", { name: "CPU in the chosen period" }).locator(".line");
  assert.equal((await line.getAttribute("d")).match(/M/g).length, 2);

  history.beforeMap = () => "the file is damaged";
  await ui.type("25m");
  await page.getByText("The file is damaged.").waitFor();
  await waitForNodes([]);
  history.beforeMap = () => undefined;
  await ui.type("26m");
  await waitForNodes(JOINED);
  ignoreErrors("status of 500");
});

test("a peer without a history has no strip", async () => {
  const peer = await startProgram("launch", "--demo=5", "--history=0", "--http-addr=127.0.0.1:0");
  afterTest(peer.stop);
  await page.goto(peer.url);
  await (await openMenu(page)).getByText("served by").waitFor();
  await page.getByRole("contentinfo").getByText("Live", { exact: true }).waitFor();
  assert.equal(await ui.strip.count(), 0);
});

test("in the past, the resources view shows the hosts of that moment", async () => {
  const time = iso(times.start + 1000);
  mock.hosts = [];
  await page.goto(`${url}#/containers?view=resources&time=${time}`);
  await page.getByRole("group", { name: "tokyo" }).getByText("The history has no values").waitFor();
  assert.equal(requestsOf("topology/hosts/")[0].searchParams.get("timestamp"), time);
});
