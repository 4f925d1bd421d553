/**
 * Opens the chart of the workload `web` on the page of a real peer, and looks for the marks of three deployments:
 *
 *   node e2e/live-workload.mjs http://HOST:4040/ out.png
 *
 * The exit code is 0 if the chart has them.
 */
import { openBrowser } from "./browser.mjs";

const [url, screenshot] = process.argv.slice(2);
const { page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
try {
  const details = page.getByRole("complementary", { name: "Details of web" });
  await page.goto(url);
  await page.getByRole("button", { name: /^Workloads/ }).click();
  await page.locator('[aria-label="On the map"] [data-label="web"] button').first().focus();
  await page.keyboard.press("Enter");
  await details.getByRole("button", { name: "1 h" }).click();
  await details
    .getByRole("button", { name: /Memory/ })
    .first()
    .click();
  const chart = page.getByRole("group", { name: "Chart of Memory" });
  await chart.getByRole("img", { name: /^Deployment at .*shop\/web:4/ }).waitFor();
  const marks = await chart.getByRole("img", { name: /^Deployment at/ }).count();
  if (marks !== 3) throw new Error(`the chart has ${marks} marks`);
} finally {
  await page.screenshot({ path: screenshot });
  await close();
}
