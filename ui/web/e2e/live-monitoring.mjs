/**
 * Adds a check and an alert, and sends a test message, for scope/tests/e2e/shared_monitoring.rs:
 *
 *   node e2e/live-monitoring.mjs LOGIN_LINK URL RULE PREFIX_OF_PICTURES
 */
import { assertNoViolations } from "./accessibility.mjs";
import { openBrowser } from "./browser.mjs";

const [link, url, rule, pictures] = process.argv.slice(2);
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true });
const click = (name, part = page) => part.getByRole("button", { name, exact: true }).first().click();

async function look(name) {
  await page.screenshot({ path: `${pictures}-${name}.png` });
  await assertNoViolations(page);
}

async function addCheck() {
  await page.getByRole("button", { name: "Menu" }).click();
  await click("Sites");
  await click("Add check");
  await page.getByLabel("URL").fill("http://169.254.169.254");
  await click("Save");
  await page.getByText(/metadata/).waitFor();
  await page.getByLabel("URL").fill(url);
  await page.getByLabel("Name", { exact: true }).fill("Shop");
  await look("check-form");
  await click("Save");
  await page.getByRole("row", { name: /Shop/ }).getByRole("cell", { name: /^Up/ }).waitFor();
  await look("sites");
}

async function turnSearchIntoAlert() {
  await page.goto(new URL("#/hosts", link).href);
  await page.getByRole("combobox", { name: "Search" }).fill("memory > 1MB");
  await look("search");
  await click("Alert me if this lasts for 5 minutes");
  const row = page.getByRole("region", { name: "memory > 1MB for 5m" });
  await row.getByText(/Memory usage on gamma is/).waitFor();
  return row;
}

try {
  await page.goto(link);
  await page.getByRole("button", { name: "Logged in" }).waitFor();
  await addCheck();

  const fromSearch = await turnSearchIntoAlert();
  await click("Add alert");
  await page.getByLabel("Rule").fill(rule);
  await click("Save");
  await page.getByRole("region", { name: rule }).getByText("Nothing matches it now").waitFor();
  await click("Send a test");
  await page.getByText("The last message was accepted").waitFor();
  await look("alerts");
  await click("Remove", fromSearch);
  await fromSearch.locator("[type=submit]").click();
  await fromSearch.waitFor({ state: "detached" });
} catch (error) {
  await page.screenshot({ path: `${pictures}-last.png` });
  console.error(`the page says: ${await page.locator("body").innerText()}`);
  throw error;
} finally {
  await close();
}
