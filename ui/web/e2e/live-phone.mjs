/**
 * Follows a notification on a phone, logs it in from a laptop, and repairs the container `db`, for scope/tests/e2e/notifications.rs:
 *
 *   node e2e/live-phone.mjs NOTIFICATION_LINK LOGIN_CODE PREFIX_OF_PICTURES
 */
import assert from "node:assert/strict";
import { assertNoViolations } from "./accessibility.mjs";
import { openBrowser } from "./browser.mjs";

const [link, code, pictures] = process.argv.slice(2);
const laptop = await openBrowser({
  ignoreHTTPSErrors: true,
  permissions: ["clipboard-read", "clipboard-write"],
});
const phone = await openBrowser({
  ignoreHTTPSErrors: true,
  viewport: { width: 390, height: 844 },
  hasTouch: true,
});

async function look(page, name) {
  await page.screenshot({ path: `${pictures}-${name}.png` });
  await assertNoViolations(page);
  assert.ok(
    await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
    `${name} is too wide`,
  );
}

/** Returns the tab that the camera has opened. */
async function logInPhone() {
  await laptop.page.goto(new URL(`#login=${code}`, link).href);
  await laptop.page.getByRole("button", { name: "Logged in" }).click();
  await laptop.page.getByRole("button", { name: "Log in your phone" }).click();
  await laptop.page.getByRole("button", { name: "link for your other device" }).click();
  await look(laptop.page, "offer");
  const scanned = await laptop.page.evaluate(() => navigator.clipboard.readText());
  const tab = await phone.context.newPage();
  await tab.goto(scanned);
  const number = await tab.getByLabel("Number").filter({ hasText: /\d/ }).innerText();
  await tab.reload();
  await tab.getByLabel("Number").filter({ hasText: number }).waitFor();
  await look(tab, "number");
  await laptop.page.getByLabel("Number").fill(number);
  await laptop.page.getByRole("button", { name: "Confirm" }).click();
  await laptop.page.getByText("Your other device is logged in").waitFor();
  return tab;
}

try {
  await phone.page.goto(link);
  await phone.page.getByText("With the operator key").waitFor();
  await look(phone.page, "login");
  const page = await logInPhone();
  const tap = (name, part = page) => part.getByRole("button", { name, exact: true }).tap();
  await page.getByRole("heading", { name: "beta/db is paused" }).waitFor();

  // A phone reloads its tabs at any time.
  await tap("Logs");
  await page.waitForURL(/logs=/);
  await page.reload();
  // The page of the problem can quote the same line.
  const line = page.locator(".lines").getByText("ready to serve");
  await line.waitFor();
  await look(page, "logs");
  await page.goBack();
  await line.waitFor({ state: "detached" });
  await look(page, "problem");

  await tap("Open beta/db");
  const details = page.getByRole("complementary", { name: "Details of db" });
  await tap("Unpause", details);
  await details.getByText("Unpaused.").waitFor();
  await tap("Restart", details);
  await details.getByText("Restart db?").waitFor();
  await tap("Restart", details);
  await details.getByText("Restarted.").waitFor();
  await look(page, "restarted");
} finally {
  await phone.context
    .pages()
    .at(-1)
    .screenshot({ path: `${pictures}-last.png` });
  await laptop.close();
  await phone.close();
}
