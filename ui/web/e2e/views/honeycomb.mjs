/** The honeycomb shows real containers in groups, with their metrics, for pointer and keyboard. */
import assert from "node:assert/strict";
import { chooseInView, openView } from "../bars.mjs";
import { mapTexts, waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  const view = page.getByRole("region", { name: "Honeycomb" });
  const cells = view.getByRole("listbox");
  const placeOf = async (name) => {
    const { x, y } = (await mapTexts(page)).findLast(({ text }) => text === name);
    return { x, y };
  };

  await chooseInView(page, "Honeycomb");
  await view.getByText("Running 7").waitFor();
  await waitForTexts(page, ["gallery", "media", "reports", "web", "db", "cruncher"]);

  await view.getByLabel("Colour").selectOption({ label: "Memory" });
  await view.getByRole("img", { name: /^below [\d.]+ [KM]?B$/ }).waitFor();
  await view.getByText("No value 0").waitFor();
  await waitForTexts(page, [/^[\d.]+ [KM]B$/]);
  await checkLooks(page, "honeycomb");

  await (await openView(page)).getByLabel("Boxes").selectOption("host");
  await page.keyboard.press("Escape");
  await waitForTexts(page, ["alpha", "beta", "cruncher"], ["gallery"]);
  await cells.press("PageDown");
  await cells
    .getByRole("option", { name: /^cruncher, Memory: [\d.]+ [KM]B, beta$/ })
    .waitFor({ state: "attached" });

  const place = await placeOf("backup");
  await cells.click({ position: place });
  await page.getByRole("complementary", { name: "Details of backup" }).waitFor();
  assert.deepEqual(await placeOf("backup"), place, "the details move no cell");
  await page.keyboard.press("Escape");

  await page.locator("#search").fill("cruncher");
  await page.waitForFunction(() => {
    const isPale = (name) => window.mapTexts.findLast(({ text }) => text === name)?.isPale;
    return isPale("web") === true && isPale("cruncher") === false;
  });
  await page.locator("#search").fill("");
  await page.locator("#search").blur();

  // The map got no updates meanwhile. It now shows the new grouping.
  await chooseInView(page, "Map");
  await waitForTexts(page, ["alpha", "beta", ":5432"]);
});
