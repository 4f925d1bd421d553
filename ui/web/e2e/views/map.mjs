/** The map and the table are accessible in both themes and on both screens. */
import { waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  await waitForTexts(page, ["web", "db", "cruncher"]);
  await checkLooks(page, "map");
  await page.getByRole("button", { name: "Table" }).click();
  await page.getByRole("row", { name: "cruncher" }).waitFor();
  await checkLooks(page, "table");
});
