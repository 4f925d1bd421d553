/** The host names of proxies are links in the details and in the table. */
import assert from "node:assert/strict";
import { chooseInView } from "../bars.mjs";
import { clickNode, waitForTexts } from "../map-texts.mjs";
import { onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  await waitForTexts(page, ["web"]);
  await clickNode(page, "web");
  await assertLink(page.getByRole("complementary"));
  await assertLink(page.locator(".pane"));

  await page.keyboard.press("Escape");
  // The table shows as many columns as fit. On a busy machine, slow requests add the column "Problem".
  await page.setViewportSize({ width: 2560, height: 900 });
  await chooseInView(page, "Table");
  await assertLink(page.getByRole("grid"));
});

async function assertLink(place) {
  const link = place.getByRole("link", { name: "photos.example.org" });
  assert.deepEqual(await link.evaluate(({ href, target, rel }) => [href, target, rel]), [
    "https://photos.example.org/",
    "_blank",
    "noopener noreferrer",
  ]);
}
