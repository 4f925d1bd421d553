/** What the charts show if samples are missing. `views/charts.mjs` tests them with real containers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { open, WEB } from "./demo-fixture.mjs";
import { ignoreErrors, page, panel, select } from "./fixture.mjs";

const chart = () => page.getByRole("group", { name: `Chart of CPU of ${WEB}` });

async function openChart() {
  await open();
  await select(WEB);
  await panel(WEB).getByRole("button", { name: "Chart of CPU" }).click();
  await chart().getByRole("img", { name: / to / }).waitFor();
}

test("the chart of a node that is gone keeps its samples, and says why they end", async () => {
  await openChart();
  await page.route("**/api/topology/containers/*", (route) => route.fulfill({ status: 404 }));
  await chart().getByText("This node no longer exists.").waitFor();
  assert.equal(await chart().getByRole("img", { name: / to / }).count(), 1);
  // The page asks for the node as long as it is open.
  await page.goto("about:blank");
  ignoreErrors("404");
});
