/**
 * Checks the panel "Changes" on the page of a real peer:
 *
 *   node e2e/live-changes.mjs '{"url": …, "replacedContainer": …, "newImage": …, "silentHost": …, "screenshots": DIRECTORY}'
 *
 * The names are those of the history, so a service of Compose is `web` or `shop/web`. `screenshots` is optional. The exit code is 0 if
 * the page shows what is expected.
 */
import { join } from "node:path";
import { openBrowser } from "./browser.mjs";

const { url, replacedContainer, newImage, silentHost, screenshots } = JSON.parse(process.argv[2]);
const { page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
const panel = page.getByRole("region", { name: "Changes" });
/** The rows that have all these texts. */
const rows = (...texts) =>
  texts.reduce((found, hasText) => found.filter({ hasText }), panel.getByRole("row"));
const screenshot = (name) => screenshots && page.screenshot({ path: join(screenshots, `${name}.png`) });
try {
  await page.goto(url);
  await page.getByRole("list", { name: "On the map" }).waitFor({ state: "attached" });
  await page.getByRole("button", { name: /^Changes/ }).click();
  await rows("Replaced", replacedContainer, newImage).first().waitFor();
  await panel.getByText("did not respond, so").filter({ hasText: silentHost }).waitFor();
  await screenshot("changes");
} catch (error) {
  console.error(`The panel shows:\n${(await panel.allInnerTexts()).join("\n")}`);
  throw error;
} finally {
  await close();
}
