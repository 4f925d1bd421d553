/**
 * Checks the pages of a real service, for the tests in scope/tests/e2e/service*.rs:
 *
 *   node e2e/live-service.mjs invited LINK EMPTY_LINK DIRECTORY
 *   node e2e/live-service.mjs processes LINK NAME...
 *
 * `invited` opens two invitations. The first tenant must have the containers `client` and `web`, and the second one no host. The
 * screenshots go to DIRECTORY. `processes` keeps one page open, waits for each process in turn, and prints a line for it.
 * The exit code is 0 if the pages show what is expected.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { menuButton } from "./bars.mjs";
import { openBrowser } from "./browser.mjs";

const [check, ...parameters] = process.argv.slice(2);
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true });

const node = (label) => page.locator(`[aria-label="On the map"] [data-label="${label}"]`);
const withoutLogin = (link) => link.replace(/#.*/, "");

async function invited(link, emptyLink, directory) {
  const screenshot = (name) => page.screenshot({ path: join(directory, `service-${name}.png`) });
  const requests = [];
  page.on("request", (request) => requests.push(request.url()));

  await page.goto(withoutLogin(link));
  await page.getByRole("heading", { name: "You need an invitation to see this map" }).waitFor();
  await screenshot("login");
  await page.getByLabel("Invitation link").fill(link);
  await page.getByRole("button", { name: "Log in" }).click();
  await node("web").waitFor({ state: "attached" });

  await page.goto(emptyLink);
  await page.getByText("sudo scope launch --service-token=…").waitFor();
  await menuButton(page, "Logged in").click();
  await page.getByText("Invitation ID").waitFor();
  await screenshot("empty");

  await page.goto(withoutLogin(link));
  await node("client").locator("[data-server]", { hasText: "web" }).waitFor({ state: "attached" });
  await node("web").getByRole("button").focus();
  await page.keyboard.press("Enter");
  const details = page.getByRole("complementary", { name: "Details of web" });
  await details.getByRole("img", { name: /^Memory, last two minutes/ }).waitFor();
  await page.getByRole("contentinfo").getByRole("button", { name: "2 hosts" }).click();
  await page.locator("[data-peer=beta]").waitFor();
  await page.getByText("Live", { exact: true }).waitFor();
  await screenshot("map");
  assert.equal(await details.getByRole("button", { name: /^(Logs|Terminal|Stop)$/ }).count(), 0);
  assert.deepEqual(
    requests.filter((url) => !url.includes("/t/") || url.endsWith("/actions")),
    [],
  );
}

async function processes(link, ...names) {
  await page.goto(link);
  await page.getByText("Live", { exact: true }).waitFor();
  await page.goto(`${withoutLogin(link)}#/processes?unconnected=show`);
  for (const name of names) {
    await node(name).waitFor({ state: "attached" });
    console.log(`the page shows ${name}`);
  }
}

try {
  await { invited, processes }[check](...parameters);
} catch (error) {
  console.error(`the page says: ${await page.locator("body").innerText()}`);
  throw error;
} finally {
  await close();
}
