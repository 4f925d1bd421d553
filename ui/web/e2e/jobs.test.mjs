/** What people want to know from the page, and how many clicks they need until the response is on the screen. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseInView, menuButton } from "./bars.mjs";
import { API, demo, editJson, freezeLive, open, POSTGRES, REDIS, WEB } from "./demo-fixture.mjs";
import { browser, node, page, panel, waitForNodes, watch } from "./fixture.mjs";
import * as map from "./map-texts.mjs";

let clicks = 0;

async function click(locator) {
  clicks += 1;
  await locator.click();
}

async function clickNode(label) {
  clicks += 1;
  await map.clickNode(page, label);
}

async function clickTitle(title) {
  clicks += 1;
  await map.clickText(page, title);
}

/** Waits for an element and checks that a person sees it without scrolling. */
async function assertSeen(locator) {
  await locator.waitFor();
  const isSeen = await locator.evaluate((element) => {
    const { left, top, width, height } = element.getBoundingClientRect();
    const front = document.elementFromPoint(left + width / 2, top + height / 2);
    return element.contains(front) || front?.contains(element) === true;
  });
  assert.ok(isSeen, `on the screen: ${await locator.textContent()}`);
}

const row = (label, table, text) =>
  panel(label).getByRole("table", { name: table }).getByRole("row").filter({ hasText: text });

test("who talks to postgres, and how much: 1 click", async () => {
  // The traffic of a demo changes all the time.
  const traffic = { count: "3", open: "3", sent: "53000", received: "1200" };
  await editJson("**/api/topology/containers/*", ({ node }) => {
    for (const cell of node.connections[0].connections[0].metadata)
      cell.value = traffic[cell.id] ?? cell.value;
  });
  await open();
  clicks = 0;
  await clickNode("postgres");
  await assertSeen(row(POSTGRES, "Used by", API));
  const cells = await row(POSTGRES, "Used by", API).getByRole("cell").allTextContents();
  assert.deepEqual(
    cells,
    ["3", "3", "51.8 KB/s", "1.17 KB/s"],
    "recent, open, sent and received by postgres",
  );
  await assertSeen(panel(POSTGRES).getByText("3 open  ↑ 51.8 KB/s  ↓ 1.17 KB/s"));
  assert.equal(clicks, 1);
});

test("what does web depend on: 1 click", async () => {
  await open();
  clicks = 0;
  await clickNode("web");
  await assertSeen(row(WEB, "Uses", API));
  assert.equal(clicks, 1);
});

test("what uses the CPU: 2 clicks", async () => {
  await open();
  clicks = 0;
  await click(page.getByRole("button", { name: /^View:/ }));
  await click(page.getByRole("button", { name: "Table", exact: true }));
  const rows = page.getByRole("grid").getByRole("row");
  await assertSeen(rows.nth(1));
  const shares = await rows.evaluateAll((all) =>
    all.slice(1, 6).map((one) => parseFloat(one.cells[1].textContent)),
  );
  assert.equal(await rows.nth(0).getByRole("columnheader").nth(1).textContent(), "CPU");
  assert.deepEqual(
    shares,
    [...shares].sort((a, b) => b - a),
    "the largest first",
  );
  assert.equal(shares.filter((share) => share > 0).length, 5);
  assert.equal(clicks, 2);
});

test("which image does a container run: 2 clicks", async () => {
  await open();
  await chooseInView(page, "Table");
  await assertSeen(page.getByRole("grid").getByText("postgres:17", { exact: true }));
});

test("which containers use the memory: 2 clicks", async () => {
  await open();
  await chooseInView(page, "Resources");
  const view = page.getByRole("region", { name: "Resources" });
  await assertSeen(view.getByText(POSTGRES));
  const outside = view
    .getByRole("group", { name: "vm-1" })
    .getByRole("button", { name: /^Outside containers/ });
  assert.equal(await outside.count(), 0);
  await view.getByRole("button", { name: "Only containers" }).click();
  await outside.waitFor();
});

test("what is in trouble: no click", async () => {
  await freezeLive((_, named) => (named(API).troubles = ["unhealthy"]));
  await open();
  await map.waitForTexts(page, ["!", "unhealthy"]);
});

test("only one compose project: 1 click", async () => {
  await page.goto(await demo(30));
  clicks = 0;
  await clickTitle("blog");
  await waitForNodes(["blog-wordpress-1", "blog-mariadb-1", "shop"]);
  await map.waitForTexts(page, ["blog", "mariadb", "shop"], ["postgres"]);
  assert.equal(clicks, 1);
});

test("which ports of a host are open, and who uses them: 2 clicks", async () => {
  await page.goto(await demo(1));
  clicks = 0;
  await click(page.getByRole("navigation").getByRole("button", { name: /^Hosts/ }));
  await click(page.getByRole("rowheader", { name: "vm-1" }));
  // The containers of the host come first.
  await assertSeen(row("vm-1", "Containers", "shop-proxy-1"));
  await row("vm-1", "Used by", ":22 sshd").evaluate((first) => first.scrollIntoView({ block: "center" }));
  await assertSeen(row("vm-1", "Used by", ":22 sshd · no clients"));
  await assertSeen(row("vm-1", "Used by", ":80 traefik · published at 0.0.0.0:80"));
  await assertSeen(row("vm-1", "Used by", "203.0.113.").first());
  assert.equal(clicks, 2);
});

test("give a colleague this view: 2 clicks, also on a page without encryption", async () => {
  // The browser offers its new clipboard functions only to encrypted pages and to those of the same machine.
  const address = (await demo()).replace("127.0.0.1", "other-machine.test");
  await open(
    "#/containers?view=table&sort=name&q=name:web+or+name:redis&columns=docker_cpu_total_usage",
    address,
  );
  await node(WEB).waitFor({ state: "attached" });
  clicks = 0;
  await click(menuButton(page));
  await click(page.getByRole("button", { name: "Copy a link to this view" }));
  await page.getByText("The link is copied. It opens exactly this view.").waitFor();
  assert.equal(clicks, 2);
  const search = page.getByRole("combobox", { name: "Search the map" });
  await search.fill("");
  await search.press("Control+V");
  const link = await search.inputValue();
  const colleague = await browser.context.newPage();
  watch(colleague);
  await colleague.goto(link);
  const names = colleague.getByRole("grid").getByRole("rowheader");
  await names.first().waitFor();
  assert.deepEqual(
    (await names.allTextContents()).map((text) => text.trim()),
    [REDIS, WEB],
  );
  assert.deepEqual(await colleague.getByRole("columnheader").allTextContents(), ["Name", "CPU"]);
});
