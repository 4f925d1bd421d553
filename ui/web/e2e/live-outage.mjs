/**
 * Checks the first screen of a real peer after the kernel has killed the database of scope/tests/e2e/shop.rs:
 *
 *   node e2e/live-outage.mjs URL SCREENSHOT
 */
import { openBrowser } from "./browser.mjs";
import { assertCalm } from "./calm.mjs";
import { recordTexts, waitForTexts } from "./map-texts.mjs";

const [url, screenshot] = process.argv.slice(2);
const { context, page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
try {
  await recordTexts(context);
  await page.goto(url);
  await page.getByText("shop/postgres was killed: out of memory").waitFor();
  await waitForTexts(page, ["postgres", "out of memory"]);
  await assertCalm(page);
  await page.screenshot({ path: screenshot });
} finally {
  await close();
}
