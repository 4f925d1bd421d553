/** The map shows each metric of containers, and the details and the table have the rates. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { chooseInView, openView } from "../bars.mjs";
import { waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

const KB = 1024;
const MB = 1024 * KB;

/** Waits until the value that the map draws in a node is between `low` and `high`, in bytes or percent. */
async function waitForValue(page, name, unit, low, high) {
  const isRight = ([name, unit, low, high]) => {
    const label = window.mapTexts.find(({ text }) => text === name);
    const above = window.mapTexts.filter(({ x, y }) => label && Math.abs(x - label.x) < 2 && y < label.y);
    // The unit can be in a line of its own.
    const [last = "", before = ""] = above.sort((a, b) => b.y - a.y).map(({ text }) => text);
    const text = /^\d/.test(last) ? last : before + last;
    const value = parseFloat(text.replace(",", "")) * 1024 ** ("KMG".indexOf(/[KMG]/.exec(text)?.[0]) + 1);
    return text.endsWith(unit) && value >= low && value <= high;
  };
  await page
    .waitForFunction(isRight, [name, unit, low, high])
    .catch(() => assert.fail(`${name} never had ${low} to ${high} ${unit}`));
}

await onRealPage(async (page) => {
  const legend = page.getByRole("group", { name: "Scale of the metric" });
  const pinned = () => /metric=(\w+)/.exec(page.url())?.[1];
  await waitForTexts(page, ["web", "db", "backup", "cruncher"]);

  await chooseInView(page, "Disk written");
  const menu = await openView(page);
  assert.deepEqual(await menu.getByLabel("Fill").locator("option").allTextContents(), [
    "None",
    "CPU",
    "Memory",
    "Requests/s",
    "Latency (p95)",
    "Network in",
    "Network out",
    "Disk read",
    "Disk written",
  ]);
  await page.keyboard.press("Escape");
  await waitForValue(page, "backup", "/s", 200 * KB, 5 * MB);
  await waitForValue(page, "db", "/s", 0, 50 * KB);
  assert.match(await legend.innerText(), /Disk written\s+logarithmic\s+≤ 1 KB\/s/);
  await chooseInView(page, "CPU");
  await waitForValue(page, "cruncher", "%", 0.3, 100);
  assert.match(await legend.innerText(), /CPU\s+linear/);
  await chooseInView(page, "None");
  await legend.waitFor({ state: "detached" });
  await waitForTexts(page, ["web"], [/^\S+\/s$/]);

  await chooseInView(page, "Network in");
  await waitForValue(page, "db", "/s", 80 * KB, 500 * KB);
  await chooseInView(page, "Network out");
  assert.equal(pinned(), "docker_network_sent");
  await waitForValue(page, "web", "/s", 80 * KB, 500 * KB);
  await waitForValue(page, "db", "/s", 0, 50 * KB);
  await checkLooks(page, "metrics");

  // The table has the rates on request, and CSV has their exact values.
  await chooseInView(page, "Table");
  await page.getByRole("row", { name: "backup" }).waitFor();
  assert.equal(await page.getByRole("columnheader", { name: "Disk written" }).count(), 0);
  await page.getByRole("button", { name: "Columns" }).click();
  await page.getByRole("checkbox", { name: "Network out" }).check();
  await page.keyboard.press("Escape");
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download CSV" }).click(),
  ]);
  const lines = (await readFile(await download.path(), "utf8")).trim().split("\r\n");
  const lastCell = (line) => line.split(",").at(-1);
  assert.equal(lastCell(lines[0]), "Network out (B/s)");
  const sent = Number(lastCell(lines.find((line) => line.startsWith("web,"))));
  assert.ok(sent > 20 * KB && sent < MB, `web sends ${sent} B/s`);
});
