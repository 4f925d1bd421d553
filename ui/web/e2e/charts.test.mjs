/** The pages of charts in a demo. `views/charts.mjs` tests them with real containers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { open, WEB } from "./demo-fixture.mjs";
import { assertAccessible, ignoreErrors, page, panel, select } from "./fixture.mjs";

const chart = () => page.getByRole("group", { name: "Chart of CPU", exact: true });

async function openChart() {
  await open();
  await select(WEB);
  await panel(WEB).getByRole("button", { name: "Chart of CPU" }).click();
  await chart().getByRole("img", { name: / to / }).waitFor();
}

test("the chart of a node that is gone keeps its samples, and says why they end", async () => {
  await openChart();
  await page.route("**/api/topology/containers/*", (route) => route.fulfill({ status: 404 }));
  await page.getByText("This no longer exists.").waitFor();
  assert.equal(await chart().getByRole("img", { name: / to / }).count(), 1);
  // The page asks for the node as long as it is open.
  await page.goto("about:blank");
  ignoreErrors("404");
});

test("the year of a container is that of its workload, in finer steps while it is young", async () => {
  await openChart();
  await page.getByRole("button", { name: "Year" }).click();
  await page
    .getByText(/no older samples yet. All replicas of its workload. Each point is the mean of (30 s|5 min)/)
    .waitFor();
});

test("a demo says that it is one, and its sites have charts", async () => {
  await open();
  await page.getByRole("banner").getByText("Demo").waitFor();
  await page.goto(page.url().replace(/#.*/, "#/containers?problem=sites"));
  await page.getByRole("button", { name: "Charts of https://shop.example.org" }).click();
  await page.getByRole("group", { name: "Chart of Uptime" }).getByText("100 %").first().waitFor();
  await assertAccessible();
  await page.keyboard.press("Escape");
  await page.getByRole("row", { name: "shop.example.org" }).waitFor();
});
