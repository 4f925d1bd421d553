/**
 * Opens the link of a notification about a problem that has ended, and logs in, for scope/tests/e2e/notifications.rs:
 *
 *   node e2e/live-problem-link.mjs LINK TOKEN SUMMARY
 */
import assert from "node:assert/strict";
import { openBrowser } from "./browser.mjs";

const [link, token, summary] = process.argv.slice(2);
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true });
try {
  await page.goto(link);
  await page.locator("[type=password]").fill(token);
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: summary }).waitFor();
  const timeline = await page.getByRole("region", { name: "Timeline" }).innerText();
  assert.match(timeline, /first symptom[^]*notification[^]*ends/);
  await page.getByRole("button", { name: "Show on the map" }).click();
  await page.getByRole("region", { name: "Problems" }).getByText(summary).waitFor();
} catch (error) {
  console.error(`the page says: ${await page.locator("body").innerText()}`);
  throw error;
} finally {
  await close();
}
