/** What happens to a wall screen over weeks. `views/screens.mjs` tests its links and tokens with real hosts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { editJson, open } from "./demo-fixture.mjs";
import { startDemo } from "./demo.mjs";
import { afterTest, assertAccessible, page } from "./fixture.mjs";

test("a kiosk says that the peer is gone, and loads the page of its next version", async () => {
  const first = await startDemo(5);
  afterTest(first.stop);
  await open("#/containers?screen=kiosk&theme=dark", first.url);
  const { hostname } = await (await fetch(`${first.url}api`)).json();
  await page.getByText(`Containers · ${hostname}`).waitFor();
  await first.stop();
  await page
    .getByRole("alert")
    .getByText(/^No connection since \d/)
    .waitFor();
  await assertAccessible();
  const reloaded = page.waitForEvent("load");
  const next = await startDemo(5, new URL(first.url).port);
  afterTest(next.stop);
  await editJson("**/api", (about) => (about.version += "-next"));
  // The page repeats its requests at once when it becomes visible.
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange"))).catch(() => undefined); // the page may already reload
  await reloaded;
  await page.getByText(/^Live · /).waitFor();
  assert.equal(await page.locator("html").getAttribute("data-theme"), "dark");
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
