/** The map and the table are accessible in both themes and on both screens. */
import { chooseInView } from "../bars.mjs";
import { waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  await waitForTexts(page, ["web", "db", "cruncher"]);
  await checkLooks(page, "map");
  await chooseInView(page, "Table");
  await page.getByRole("row", { name: "cruncher" }).waitFor();
  await checkLooks(page, "table");
});
