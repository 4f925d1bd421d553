/** The resources view and the honeycomb in a large cluster and in the past. `views/` tests them with real containers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { mock, page, url } from "./fixture.mjs";
import { recordIncident } from "./mock-history.mjs";
import { MockResources } from "./mock-resources.mjs";
import { cluster } from "./synthetic.mjs";

test("with 400 hosts, the resources view requests only the processes of the hosts on the screen", async () => {
  mock.nodes = new Map(cluster(800).map((node) => [node.id, node]));
  const { requested } = new MockResources(mock, 400);
  await page.goto(`${url}#/containers?view=resources`);
  const rows = page.locator(".rows").getByRole("group");
  const waitForBoxes = () => rows.last().getByRole("button", { name: "Outside containers" }).waitFor();
  await page.getByText(/^400 hosts: /).waitFor();
  await waitForBoxes();
  const firstRow = await rows.first().getAttribute("aria-label");
  await page.locator(".rows").evaluate((list) => list.parentElement.scrollTo(0, list.offsetHeight));
  await page.getByRole("group", { name: firstRow, exact: true }).waitFor({ state: "detached" });
  await waitForBoxes();
  assert.ok(requested.size < 20, `${requested.size} hosts were requested`);
});

test("in the past, the resources view shows the hosts of that moment", async () => {
  recordIncident(mock);
  const time = new Date(mock.history.states[0].atMs + 1000).toISOString();
  mock.hosts = [];
  await page.goto(`${url}#/containers?view=resources&time=${time}`);
  await page.getByRole("group", { name: "tokyo" }).getByText("The history has no values").waitFor();
  const details = mock.history.requests.find(({ pathname }) => pathname.startsWith("/api/topology/hosts/"));
  assert.equal(details.searchParams.get("timestamp"), time);
});
