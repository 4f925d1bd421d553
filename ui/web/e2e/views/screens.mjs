/** A wall screen and a frame need only a view link, show no controls, and leave the token of the browser alone. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { assertNoViolations } from "../accessibility.mjs";
import { chooseInMenu } from "../bars.mjs";
import { clickNode, waitForTexts } from "../map-texts.mjs";
import { checkLooks, LOGS_LINK, onRealPage, PAGE_DIST, PAGE_URL, VIEW_LINK } from "../real-page.mjs";

/** The peers allow this site to embed their page. */
const WIKI = { host: "10.77.0.1", port: 8099 };

const storedToken = (page) => page.evaluate(() => localStorage.getItem("scope.token"));
const logsButton = (page) => page.getByRole("button", { name: "Logs", exact: true });

await onRealPage(
  async (page) => {
    const { link, html } = await createLinks(page);
    await checkOwnKiosk(page);
    const token = await storedToken(page);
    await page.goto(link);
    await checkKiosk(page, token);
    await checkLeaving(page, token);
    await checkKioskWithoutStorage(page, link);
    await checkFrame(page, html, token);
    await checkOtherSite(page, html);
  },
  { link: LOGS_LINK },
);

async function createLinks(page) {
  await chooseInMenu(page, "Share");
  const link = page.getByLabel("Link for a wall screen");
  assert.equal(await link.inputValue(), `${PAGE_URL}#/containers?screen=kiosk`);
  await page.getByLabel("View link or token").fill(LOGS_LINK);
  await page.getByText("This token allows more than viewing").waitFor();
  assert.doesNotMatch(await link.inputValue(), /token/);
  await page.getByLabel("View link or token").fill(VIEW_LINK);
  const kiosk = await link.inputValue();
  await page.getByRole("dialog").getByText("Embed in a page").click();
  await page.getByText(`Allowed on http://${WIKI.host}:${WIKI.port}.`).waitFor();
  const html = await page.getByLabel("HTML of the frame").inputValue();
  await page.keyboard.press("Escape");
  return { link: kiosk, html };
}

/** The key starts the kiosk mode with the token of the browser, which would allow logs. */
async function checkOwnKiosk(page) {
  await clickNode(page, "web");
  await logsButton(page).waitFor();
  await page.keyboard.press("k");
  await page.getByText(/^Live · /).waitFor();
  const requests = [];
  page.on("request", (request) => requests.push(request.url()));
  await page.locator('[data-label="web"]').getByRole("button").press("Enter");
  await page.getByRole("heading", { name: "Uses" }).waitFor();
  // Buttons would appear only after the request for the actions, which starts with the details. A later request proves that there was none.
  await Promise.all([page.waitForRequest(/\/api\?later$/), page.evaluate(() => void fetch("api?later"))]);
  assert.doesNotMatch(requests.join("\n"), /\/actions\b/);
  assert.equal(await logsButton(page).count(), 0);
}

async function checkKiosk(page, token) {
  await page.getByRole("complementary").waitFor({ state: "detached" });
  await page.getByText(/^Live · /).waitFor();
  await waitForTexts(page, ["web", "db", "cruncher"]);
  assert.equal(await page.getByRole("navigation").count(), 0);
  assert.equal(await storedToken(page), token);
  await checkLooks(page, "kiosk");
}

async function checkLeaving(page, token) {
  await page.getByRole("button", { name: "Leave kiosk mode" }).press("Enter");
  await page.getByRole("navigation").waitFor();
  await waitForTexts(page, ["web"]);
  assert.equal(page.url(), `${PAGE_URL}#/containers`);
  assert.equal(await storedToken(page), token);
}

async function serve(html, port) {
  const server = createServer((_, response) => {
    response.setHeader("Content-Type", "text/html");
    response.end(`<!doctype html><input autofocus>${html}<div style="height: 3000px"></div>`);
  });
  await once(server.listen(port, WIKI.host).unref(), "listening");
  return `http://${WIKI.host}:${server.address().port}/`;
}

async function checkFrame(page, html, token) {
  await page.goto(await serve(html, WIKI.port));
  const frame = await (await page.waitForSelector("iframe")).contentFrame();
  const steps = await page.evaluate(() => history.length);
  await waitForTexts(frame, ["web", "db"]);
  await assertNoViolations(frame);
  assert.equal(await page.evaluate(() => document.activeElement.tagName), "INPUT");

  await clickNode(frame, "web");
  await frame.getByRole("heading", { name: "Uses" }).waitFor();
  assert.equal(await page.evaluate(() => history.length), steps);
  const open = await frame.getByRole("link", { name: "Open in scope" }).getAttribute("href");
  assert.match(open, /^#\/containers\?node=[^&]+&token=/);
  await page.mouse.move(200, 300);
  await page.mouse.wheel(0, 120);
  await page.waitForFunction(() => scrollY > 0);

  // A frame accepts no stronger token, whatever its address says.
  await page.setContent(`<iframe src="${PAGE_URL}#token=${token}"></iframe>`);
  await page.frameLocator("iframe").getByText("This screen needs a view link").waitFor();
}

async function checkOtherSite(page, html) {
  // A page from `PAGE_DIST` does not have the headers of the peer.
  if (PAGE_DIST) await page.context().unrouteAll();
  const other = await page.context().newPage();
  const refusal = other.waitForEvent("requestfailed");
  await other.goto(await serve(html, 0));
  assert.equal((await refusal).failure().errorText, "net::ERR_BLOCKED_BY_RESPONSE");
  await other.close();
}

async function checkKioskWithoutStorage(page, link) {
  await page.addInitScript(() =>
    Object.defineProperty(window, "localStorage", {
      get() {
        throw new DOMException("blocked", "SecurityError");
      },
    }),
  );
  await page.goto(`${link}&view=table`);
  await page.getByRole("row", { name: "cruncher" }).waitFor();
  await page.getByRole("button", { name: "Name" }).click();
  await page.reload();
  await page.getByRole("row", { name: "cruncher" }).waitFor();
}
