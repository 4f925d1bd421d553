/** What people want to know from the page, and how many clicks they need until the answer is on the screen. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { browser, mock, node, open, page, panel, url, waitForNodes, watch } from "./fixture.mjs";
import * as map from "./map-texts.mjs";
import { container } from "./synthetic.mjs";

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

test("who talks to redis, and how much: 1 click", async () => {
  mock.edgeStats.set("api>redis", { open: 3, sent: 1200, received: 53_000 });
  await open();
  clicks = 0;
  await clickNode("redis");
  await assertSeen(row("redis", "Used by", "api"));
  const cells = await row("redis", "Used by", "api").getByRole("cell").allTextContents();
  assert.deepEqual(cells, ["3", "3", "51.8 KB/s", "1.17 KB/s"], "recent, open, sent and received by redis");
  await assertSeen(panel("redis").getByText("3 open  ↑ 51.8 KB/s  ↓ 1.17 KB/s"));
  assert.equal(clicks, 1);
});

test("what does web depend on: 1 click", async () => {
  await open();
  clicks = 0;
  await clickNode("web");
  await assertSeen(row("web", "Uses", "api"));
  assert.equal(clicks, 1);
});

test("what uses the CPU: 1 click", async () => {
  await open();
  clicks = 0;
  await click(page.getByRole("button", { name: "Table", exact: true }));
  const rows = page.getByRole("grid").getByRole("row");
  await assertSeen(rows.nth(1));
  const shares = await rows.evaluateAll((all) =>
    all.slice(1).map((one) => parseFloat(one.cells[1].textContent)),
  );
  assert.equal(await rows.nth(0).getByRole("columnheader").nth(1).textContent(), "CPU");
  assert.deepEqual(
    shares,
    [...shares].sort((a, b) => b - a),
    "the largest first",
  );
  assert.equal(shares.length, 4);
  assert.equal(clicks, 1);
});

test("what is in trouble: no click", async () => {
  mock.update({ ...mock.byName("api"), troubles: ["unhealthy"] });
  await open();
  await assertSeen(page.getByRole("button", { name: "1 in trouble: api unhealthy" }));
  await map.waitForTexts(page, ["!", "unhealthy"]);
});

test("only one compose project: 1 click", async () => {
  await open();
  mock.add(container("blog-db", { project: "blog" }), container("wiki-db", { project: "wiki" }));
  await page.reload();
  clicks = 0;
  await clickTitle("blog");
  await waitForNodes(["blog-db"]);
  await map.waitForTexts(page, ["blog", "db"], ["wiki"]);
  assert.equal(clicks, 1);
});

test("which ports of a host are open, and who uses them: 2 clicks", async () => {
  await open();
  clicks = 0;
  await click(page.getByRole("navigation").getByRole("button", { name: /^Hosts/ }));
  await waitForNodes(["tokyo"]);
  await clickNode("tokyo");
  await assertSeen(row("tokyo", "Used by", ":22 sshd · no clients"));
  await assertSeen(row("tokyo", "Used by", ":80 nginx · published at 0.0.0.0:8088"));
  await assertSeen(row("tokyo", "Used by", "198.51.100.7"));
  assert.equal(clicks, 2);
});

test("give a colleague this view: 1 click, also on a page without encryption", async () => {
  // The browser offers its new clipboard functions only to encrypted pages and to those of the same machine.
  const address = url.replace("127.0.0.1", "other-machine.test");
  await open("#/containers?view=table&sort=name&q=web+or+redis&columns=docker_cpu_total_usage", address);
  await node("web").waitFor({ state: "attached" });
  clicks = 0;
  await click(page.getByRole("button", { name: "Copy a link to this view" }));
  await page.getByText("The link is copied. It opens exactly this view.").waitFor();
  assert.equal(clicks, 1);
  const search = page.getByRole("combobox", { name: "Search nodes" });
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
    ["redis", "web"],
  );
  assert.deepEqual(await colleague.getByRole("columnheader").allTextContents(), ["Name", "CPU"]);
});
