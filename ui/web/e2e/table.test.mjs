/** Tests of the table in Chromium, against the real server. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { chooseInMenu, chooseInView } from "./bars.mjs";
import { API, demo, freezeLive, open, SHOP, WEB } from "./demo-fixture.mjs";
import { assertAccessible, page, panel, places } from "./fixture.mjs";

const grid = () => page.getByRole("grid");
const names = async () =>
  (await grid().getByRole("rowheader").allTextContents()).map((text) => text.replace(/\s+/g, " ").trim());

test("map and table share selection, search and options, and the map does not move", async () => {
  await open();
  const before = await places();
  await page.getByRole("combobox", { name: "Search the map" }).fill("name:web or name:redis");
  await page.keyboard.press("Tab");
  await chooseInView(page, "Table");
  await grid()
    .getByRole("row", { name: /^shop-web/ })
    .click();
  await panel(WEB).waitFor();
  assert.equal((await names()).length, 2);
  assert.match(page.url(), /view=table/);
  await chooseInView(page, "Map");
  await grid().waitFor({ state: "detached" });
  await panel(WEB).waitFor();
  assert.equal(
    await page.getByRole("combobox", { name: "Search the map" }).inputValue(),
    "name:web or name:redis",
  );
  assert.deepEqual(await places(), before);
  await page.goBack();
  await grid().locator('[aria-selected="true"]', { hasText: WEB }).waitFor();
  await chooseInView(page, "Stopped");
  await grid().getByRole("rowheader").first().waitFor({ state: "detached" });
  await chooseInView(page, "Any");
  await page.getByRole("combobox", { name: "Search the map" }).fill("name:nothing");
  await page.getByText("0 items, 7 hidden by the search").waitFor();
  await page.getByText("Nothing matches the search.").waitFor();
});

test("the keyboard reaches every row and opens its details", async () => {
  await open("#/containers?sort=name");
  await page.keyboard.press("v");
  await grid().focus();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowDown");
  const active = () =>
    grid().evaluate((table) =>
      document
        .getElementById(table.getAttribute("aria-activedescendant"))
        ?.querySelector("th")
        .textContent.trim(),
    );
  assert.equal(await active(), API);
  await page.keyboard.press("End");
  assert.equal(await active(), "The Internet");
  await page.keyboard.press("Enter");
  await panel("The Internet").waitFor();
  await page.keyboard.press("Escape");
  await panel("The Internet").waitFor({ state: "detached" });
  await page.keyboard.press("v");
  await grid().waitFor({ state: "detached" });
});

test("rows do not move under the pointer", async () => {
  let message;
  const send = await freezeLive((first) => (message = first));
  await open("#/containers?view=table");
  await grid().getByRole("row").nth(SHOP.length).waitFor();
  const [first, ...others] = await names();
  await grid().getByRole("row", { name: first }).hover();
  const cpu = message.metrics.find(({ label }) => label === "CPU");
  const { key } = message.nodes.find(({ label }) => label === first);
  const values = cpu.keys.map((other) => (other === key ? 1 : 50 + other));
  send({ position: message.position, time: message.time, metrics: [{ ...cpu, values }] });
  await grid().getByRole("row", { name: first }).getByRole("gridcell", { name: "1 %" }).waitFor();
  assert.deepEqual(await names(), [first, ...others]);
  await page.mouse.move(5, 5);
  await page.waitForFunction(
    (label) => !document.querySelector("tbody th")?.textContent.includes(label),
    first,
  );
});

test("columns can be chosen, and the file contains them with exact values", async () => {
  await open("#/containers?view=table&sort=name");
  await page.getByRole("button", { name: "Columns" }).click();
  const menu = page.getByRole("dialog", { name: "Columns" });
  await menu.getByRole("checkbox", { name: "ID" }).check();
  const shown = await menu
    .locator("label", { has: page.getByRole("checkbox", { checked: true }) })
    .allTextContents();
  for (const label of shown)
    if (label !== "ID" && label !== "Memory")
      await menu.getByRole("checkbox", { name: label, exact: true }).uncheck();
  await page.keyboard.press("Escape");
  assert.deepEqual(await grid().getByRole("columnheader").allTextContents(), ["Name", "Memory", "ID"]);
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download CSV" }).click(),
  ]);
  assert.match(file.suggestedFilename(), /^scope-containers-[\d-]{17}\.csv$/);
  const lines = (await readFile(await file.path(), "utf8")).split("\r\n");
  assert.equal(lines[0], "\uFEFFName,Memory (B),ID");
  assert.match(lines[2], /^shop-api-1,\d+(\.\d+)?,[0-9a-f]{64}$/);
  assert.equal(lines.length, SHOP.length + 2);
});

test("thousands of rows need few elements", async () => {
  let count;
  await freezeLive(({ nodes }) => (count = nodes.length));
  await page.goto(`${await demo(2000)}#/containers?view=table`);
  await grid().getByRole("rowheader").first().waitFor();
  assert.ok(count > 2000);
  await page
    .getByRole("status")
    .filter({ hasText: `${count.toLocaleString("en")} items` })
    .waitFor();
  const first = await names();
  assert.ok(first.length < 60, `${first.length} rows in the document`);
  assert.equal(await grid().getAttribute("aria-rowcount"), String(count + 1));
  await grid().focus();
  await page.keyboard.press("End");
  await page.locator(`[aria-rowindex="${count + 1}"]`).waitFor();
  assert.ok((await names()).length < 60);
});

test("axe finds no problem in the table, in both themes", async () => {
  await open("#/containers?view=table");
  await grid().getByRole("row").nth(SHOP.length).waitFor();
  await assertAccessible();
  await page.getByRole("button", { name: "Columns" }).click();
  await assertAccessible();
  await page.keyboard.press("Escape");
  await chooseInMenu(page, "Switch to the dark theme");
  await grid().getByRole("row").nth(1).click();
  await page.getByRole("complementary").waitFor();
  await assertAccessible();
});

test("a broken row is the first one, and says what is wrong", async () => {
  await freezeLive((_, named) => (named("The Internet").troubles = ["unhealthy"]));
  await open();
  await chooseInView(page, "Table");
  await grid().getByRole("gridcell", { name: "unhealthy" }).waitFor();
  assert.equal((await names())[0], "The Internet");
  await assertAccessible();
});
