/** Tests of the panel "Changes" and of its marks on the map, in Chromium, against a mock peer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  assertAccessible,
  ignoreErrors,
  node,
  page,
  panel,
  places,
  select,
  waitForNodes,
} from "./fixture.mjs";
import { mock, open } from "./mock-fixture.mjs";
import { DAY } from "./mock-changes.mjs";
import { MockHistory } from "./mock-history.mjs";

const button = () => page.getByRole("button", { name: /^Changes/ });
const changes = () => page.getByRole("region", { name: "Changes" });
const row = (text) => changes().getByRole("row").filter({ hasText: text });
const tab = (name) => changes().getByRole("tab", { name });
const marked = (label, mark) => node(label).and(page.locator(`[data-mark="${mark}"]`));

/** A colour of `map/appearance/palette.ts`. */
const GREEN = "087b52";

/** Waits until the canvas has pixels of a colour, or until it has none. */
function waitForColour(colour, isShown = true) {
  return page.waitForFunction(
    ([colour, isShown]) => {
      const canvas = document.querySelector(".pane > canvas");
      const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
      const pixel = parseInt(`ff${colour.match(/../g).reverse().join("")}`, 16);
      return new Uint32Array(data.buffer).includes(pixel) === isShown;
    },
    [colour, isShown],
    { polling: 100 },
  );
}

test("the panel lists what has changed, marks it on the map, and selects it", async () => {
  mock.changes.fill();
  await open();
  const before = await places();
  assert.deepEqual(mock.changes.asked, [], "nothing is asked while the panel is closed");
  await button().focus();
  await page.keyboard.press("Enter");
  assert.match(await row("nginx:1.26 → nginx:1.27").innerText(), /\d\d:\d\d.*14 min ago\s+Replaced\s+web/s);
  await marked("web", "changed").waitFor({ state: "attached" });
  await marked("client", "new").waitFor({ state: "attached" });
  await node("client").getByText("web (new)").waitFor({ state: "attached" });
  await waitForColour(GREEN);
  assert.equal(await row("old-job").getByRole("button", { name: "old-job" }).count(), 0, "it has no node");
  await assertAccessible();

  await changes().getByRole("button", { name: "10 min" }).click();
  await changes().getByText("3 changes in the last 10 minutes").waitFor();
  await marked("web", "changed").waitFor({ state: "detached" });
  assert.match(page.url(), /panel=changes&period=10m/);
  await changes().getByRole("button", { name: "client → web" }).click();
  await page.getByRole("complementary", { name: /client.*web/ }).waitFor();
  await row("Created").getByRole("button", { name: "client" }).click();
  await panel("client").waitFor();

  await page.keyboard.press("Escape");
  await changes().waitFor({ state: "detached" });
  await waitForColour(GREEN, false);
  assert.equal(await page.evaluate(() => document.activeElement.id), "changes-button");
  assert.deepEqual(await places(), before);
});

test("a row shows the map of its time, which has no marks of the present", async () => {
  mock.changes.fill();
  const { at } = mock.changes.rows.find(({ kind }) => kind === "container-replaced");
  const history = new MockHistory(mock);
  history.record(Date.parse(at) - DAY, [mock.byName("redis")]);
  history.record(
    Date.parse(at) + 500,
    ["web", "api", "redis"].map((name) => mock.byName(name)),
  );
  await open("#/containers?panel=changes");
  await marked("web", "changed").waitFor({ state: "attached" });
  await row("Replaced").getByRole("button", { name: "Map then" }).click();
  await waitForNodes(["web", "api", "redis"]);
  await changes().getByText("The map shows the past.").waitFor();
  assert.equal(await page.locator("[data-mark]").count(), 0);
  await page.goBack();
  await marked("web", "changed").waitFor({ state: "attached" });
});

test("the details of a container have its changes, and the panel has the new destinations of all", async () => {
  mock.changes.fill();
  await open();
  await select("api");
  const list = panel("api").getByRole("list", { name: "Recent changes" });
  assert.match(await list.innerText(), /New connection: api → api.payments.example :443 · node.*telemetry/s);
  assert.doesNotMatch(await list.innerText(), /ntpd/);
  assert.ok(mock.changes.asked.some((path) => /since=1d.*host=tokyo/.test(path)));
  await assertAccessible();
  await panel("api").getByRole("button", { name: "Show all changes" }).click();
  await changes().getByText("changes in the last 24 hours").waitFor();
  await tab("New destinations").click();
  await row("ntpd").waitFor();
  const names = await changes().getByRole("rowheader").allTextContents();
  assert.deepEqual(
    names.map((name) => name.trim().split(/\s/)[0]),
    ["api", "api", "web"],
  );
  assert.match(await row("telemetry").innerText(), /:8443\s+203.0.113.7\s+wget/);
});

test("the keyboard reaches the new destinations, which fit on a phone", async () => {
  mock.changes.fill();
  await open("#/containers?panel=changes");
  await tab("What changed").focus();
  await page.keyboard.press("ArrowRight");
  await row("ntpd").waitFor();
  await page.setViewportSize({ width: 390, height: 780 });
  await page.emulateMedia({ colorScheme: "dark" });
  await page.locator('html[data-theme="dark"]').waitFor();
  assert.ok(
    await changes()
      .getByRole("tabpanel")
      .evaluate((body) => body.scrollWidth <= body.clientWidth),
  );
  await page.setViewportSize({ width: 390, height: 380 });
  const [inner, outer] = [await changes().boundingBox(), await page.getByRole("main").boundingBox()];
  assert.ok(inner.height <= outer.height, "the panel fits into a low window");
  await page.setViewportSize({ width: 390, height: 780 });
  await assertAccessible();
});

test("an incomplete or failed response says so", async () => {
  mock.changes.isOn = true;
  mock.changes.knownForMs = 2 * DAY;
  mock.changes.envelope = {
    omitted: 17,
    hosts: 2,
    silentHosts: [{ id: "k", name: "kyoto", reason: "no response within 5 s" }],
    problems: [{ id: "o", name: "osaka", reason: "the disk is full" }],
  };
  await open("#/containers?panel=changes&period=7d");
  await changes().getByText("No change was seen in the last 7 days").waitFor();
  assert.match(
    await changes().innerText(),
    /kyoto did not respond.*within 5 s.*osaka is incomplete. The disk is full.*17 more rows.*began only 2 d ago.*scope changes/s,
  );
  mock.changes.error = "too many queries";
  await tab("New destinations").click();
  await changes().getByText("Too many queries.").waitFor();
  mock.changes.error = "";
  await changes().getByRole("button", { name: "Ask again" }).click();
  await changes().getByText("No new destination was seen").waitFor();
  ignoreErrors("503");
});
