/**
 * Reads the logs of the systemd unit `redis` on the page of a real peer, and restarts it:
 *
 *   node e2e/live-units.mjs 'https://HOST:4040/#token=…' out.png
 *
 * The exit code is 0 if this works.
 */
import { openBrowser } from "./browser.mjs";

const [link, screenshot] = process.argv.slice(2);
// Peers sign their own certificates.
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true });
try {
  const details = page.getByRole("complementary", { name: "Details of redis" });
  const action = (label) => details.getByRole("button", { name: label, exact: true });
  const starts = page
    .getByRole("region", { name: "Logs: redis" })
    .locator(".line", { hasText: "Ready to accept" });

  await page.goto(link);
  await page.locator('[aria-label="On the map"] [data-label="redis"] button').first().focus();
  await page.keyboard.press("Enter");
  await action("Logs").click();
  await starts.first().waitFor();
  if ((await action("Terminal").count()) > 0) throw new Error("a unit offers a terminal");

  await action("Restart").click();
  await details.getByText("Restart redis?").waitFor();
  await action("Restart").click();
  await starts.nth(1).waitFor();
} finally {
  await page.screenshot({ path: screenshot });
  await close();
}
