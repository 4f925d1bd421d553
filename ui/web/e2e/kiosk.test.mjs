/** What happens to a wall screen over weeks. `views/screens.mjs` tests its links and logins with real hosts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertAccessible, ignoreErrors, mock, open, page, restartMock } from "./fixture.mjs";
import { container } from "./synthetic.mjs";

/** The page repeats its requests at once when it becomes visible. */
const askPeerNow = () => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

test("a kiosk shows the whole map after it has grown", async () => {
  await open("#/containers?screen=kiosk");
  await page.getByText(/^Live · /).waitFor();
  const names = Array.from({ length: 16 }, (_, i) => `new${"abcdefghijklmnop"[i]}`);
  mock.add(...names.map((name) => container(name, { project: name, adjacency: [mock.byName("redis").id] })));
  await page.waitForFunction((names) => {
    // Without input, the kiosk would fit the map after a minute anyway.
    dispatchEvent(new Event("pointermove"));
    const { width, height } = document.querySelector("canvas");
    const visible = window.mapTexts.filter(({ x, y }) => Math.min(x, y, width - x, height - y) > 0);
    return names.every((name) => visible.some(({ text }) => text === name));
  }, names);
});

test("a kiosk says that the peer is gone, and loads the page of its next version", async () => {
  await open("#/containers?screen=kiosk&theme=dark");
  await page.getByText("Containers · tokyo").waitFor();
  await mock.stop();
  await page
    .getByRole("alert")
    .getByText(/^No connection since \d/)
    .waitFor();
  await assertAccessible();
  const reloaded = page.waitForEvent("load");
  await restartMock();
  mock.version = "0.2.0";
  await askPeerNow().catch(() => undefined); // the page may already reload
  await reloaded;
  await page.getByText(/^Live · /).waitFor();
  assert.equal(await page.locator("html").getAttribute("data-theme"), "dark");
});

test("a kiosk shows no map after its login has ended, and says why", async () => {
  mock.controls.isClosed = true;
  await open(`#/containers?screen=kiosk&token=${mock.controls.createToken("view")}`);
  mock.controls.tokens.clear();
  await askPeerNow();
  await page.getByRole("alert").getByText("This login was revoked").waitFor();
  assert.equal(await page.locator("canvas").count(), 0);
  await assertAccessible();
  ignoreErrors("401");
});

// This test is last, because its clock stays in the browser.
test("a kiosk returns to its own view a minute after the last input", async () => {
  await page.clock.install();
  await open("#/containers?screen=kiosk&group=host");
  await page.getByText(/^Live · /).waitFor();
  await page.keyboard.press("t");
  await page.getByRole("grid").waitFor();
  await page.clock.fastForward("01:01");
  await page.getByRole("grid").waitFor({ state: "detached" });
  assert.equal(new URL(page.url()).hash, "#/containers?group=host&screen=kiosk");
});
