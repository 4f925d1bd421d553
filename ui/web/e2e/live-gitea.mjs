/** Signs in at Gitea, and waits for a renewal, for scope/tests/e2e/single_sign_on.rs: `node e2e/live-gitea.mjs PAGE PASSWORD`. */
import assert from "node:assert/strict";
import { menuButton } from "./bars.mjs";
import { openBrowser } from "./browser.mjs";

const [url, password] = process.argv.slice(2);
const { page, close } = await openBrowser();
try {
  await page.goto(url);
  await page.getByRole("button", { name: "Sign in with single sign-on" }).click();
  await page.locator("[name=user_name]").fill("alice");
  await page.locator("[name=password]").fill(password);
  await page.keyboard.press("Enter");
  await page.locator("#authorize-app").click();
  await menuButton(page, "Logged in").click();
  await page.getByText("alice@example.org").waitFor();
  const renewal = await page.waitForResponse(/api\/sign-in\/code/);
  assert.equal(renewal.status(), 200, await renewal.text());
} catch (error) {
  console.error(`the page says: ${await page.locator("body").innerText()}`);
  throw error;
} finally {
  await close();
}
