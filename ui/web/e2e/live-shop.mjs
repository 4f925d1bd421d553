/**
 * Checks the page of a real peer whose host runs the shop of scope/tests/e2e/shop.rs:
 *
 *   node e2e/live-shop.mjs URL SCREENSHOT NAME...
 *
 * Each NAME must be on the first map. The exit code is 0 if the page shows what is expected.
 */
import { chooseInView } from "./bars.mjs";
import { openBrowser } from "./browser.mjs";
import { assertCalm } from "./calm.mjs";
import { clickNode, clickText, recordTexts, waitForTexts } from "./map-texts.mjs";

const [url, screenshot, ...names] = process.argv.slice(2);
const { context, page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
try {
  await recordTexts(context);
  await page.goto(url);
  await waitForTexts(page, names);
  await waitForTexts(page, ["unhealthy"]);
  await page.screenshot({ path: screenshot });
  await assertCalm(page);

  await clickText(page, "blog");
  await waitForTexts(page, ["mariadb"], ["redis"]);
  await chooseInView(page, "In trouble");
  await waitForTexts(page, ["mailer", "unhealthy"], ["mariadb", "redis"]);

  await page.goto("about:blank");
  await page.goto(url);
  await clickNode(page, "redis");
  await page.getByRole("table", { name: "Used by" }).getByText("shop-api-1").waitFor();
  await waitForTexts(page, ["api ×3", ":6379"], ["mariadb"]);

  // The health check starts one `nc` after the other.
  await page.goto(`${url}#/processes?q=name:nc`);
  await waitForTexts(page, [/^nc ×([3-9]|\d\d)$/]);
} finally {
  await close();
}
