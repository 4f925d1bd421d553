/** A cluster with more hosts than a peer can fetch all metrics from. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertAccessible, mock, open, page } from "./fixture.mjs";

test("the page names the hosts on its screen, and says which metrics are old or missing", async () => {
  mock.probes = Array.from({ length: 70 }, (_, i) => ({ ...mock.probes[0], id: `host${i}` }));
  const incomplete = "the result may be incomplete: 1 host sent no metrics";
  await page.route("**/api/search/containers?*", (route) => route.fulfill({ json: { incomplete } }));
  await page.route("**/api/screen?*", (route) =>
    route.fulfill({ json: { summaryHosts: 5, summaryAgeSeconds: 28 } }),
  );
  const first = page.waitForRequest(/api\/screen/);
  await open();
  assert.equal(new URL((await first).url()).searchParams.get("hosts"), "tokyo");
  await page.getByText("Metrics of 5 hosts are up to 28 s old").waitFor();

  await page.getByRole("combobox", { name: "Search" }).fill("cpu > 50%");
  await page.keyboard.press("Enter");
  await page.getByText("1 host sent no metrics").waitFor();
  await assertAccessible();

  const empty = page.waitForRequest(/api\/screen\?hosts=$/);
  const { width, height } = page.viewportSize();
  await page.mouse.move(10, height - 150);
  await page.mouse.down();
  await page.mouse.move(2 * width, height - 150, { steps: 3 });
  await page.mouse.up();
  await empty;
});
