/** A cluster with more hosts than a peer can fetch all metrics from. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { demo, editJson, freezeLive } from "./demo-fixture.mjs";
import { assertAccessible, page } from "./fixture.mjs";

test("the page names the hosts on its screen, and says which metrics are old or missing", async () => {
  const incomplete = "the result may be incomplete: 1 host sent no metrics";
  await editJson("**/api/search/containers?*", (result) => (result.incomplete = incomplete));
  await page.route("**/api/screen?*", (route) =>
    route.fulfill({ json: { summaryHosts: 5, summaryAgeSeconds: 28 } }),
  );
  const url = await demo(1700);
  const first = page.waitForRequest(/api\/screen\?hosts=./);
  await page.goto(url);
  const named = new URL((await first).url()).searchParams.get("hosts").split(",");
  const hosts = (await (await fetch(`${url}api/probes`)).json()).map(({ id }) => id);
  assert.deepEqual(
    [hosts.length, hosts.filter((id) => named.includes(id)).length, named.length],
    [70, 64, 64],
  );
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

test("among 500 hosts, one click shows the one whose disk is nearly full", async () => {
  await freezeLive(({ nodes, metrics }, named) => {
    const host = named("vm-1");
    const disks = metrics.find(({ id }) => id === "host_disk_usage_percent");
    for (let number = 3; host && number <= 500; number++) {
      nodes.push({ ...host, key: 1000 + number, id: `${number};<host>`, label: `vm-${number}` });
      disks.keys.push(1000 + number);
      disks.values.push(number === 321 ? 97 : 40);
      disks.max.push(100);
    }
  });
  await page.goto(await demo());
  await page.getByRole("navigation").getByRole("button", { name: "Hosts" }).click();
  await page.getByText("500 items").waitFor();
  await page.getByRole("row").nth(1).filter({ hasText: "vm-321" }).getByText("97 %").waitFor();
  await assertAccessible();
});

test("with 70 hosts, the resources view requests only the processes of the hosts on the screen", async () => {
  const requested = new Set();
  page.on(
    "request",
    (request) => request.url().includes("api/topology/hosts/") && requested.add(request.url()),
  );
  await page.goto(`${await demo(1700)}#/containers?view=resources&boxes=all`);
  // The host vm-70 is silent, so it has no boxes.
  const rows = page.locator(".rows").getByRole("group");
  const waitForBoxes = () =>
    rows.filter({ hasNotText: "vm-70" }).last().getByRole("button", { name: "Outside containers" }).waitFor();
  await page.getByText(/^69 of 70 hosts: /).waitFor();
  await waitForBoxes();
  const firstRow = await rows.first().getAttribute("aria-label");
  await page.locator(".rows").evaluate((list) => list.parentElement.scrollTo(0, list.offsetHeight));
  await page.getByRole("group", { name: firstRow, exact: true }).waitFor({ state: "detached" });
  await waitForBoxes();
  assert.ok(requested.size > 1 && requested.size < 20, `${requested.size} hosts were requested`);
});
