/** A person with a phone reads the map and the table, opens details, and uses logs. All input is touch. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { assertNoViolations } from "../accessibility.mjs";
import { assertReadable, mapTexts, waitForTexts } from "../map-texts.mjs";
import { LOGS_LINK, onRealPage, PHONE, PICTURES } from "../real-page.mjs";

await onRealPage(
  async (page) => {
    const devtools = await page.context().newCDPSession(page);
    await checkMap(page, (...steps) => touch(devtools, steps));
    await checkLogs(page);
    await checkTable(page);
  },
  { link: LOGS_LINK, viewport: PHONE, hasTouch: true, isMobile: true },
);

/** Each step has the positions of all fingers. */
async function touch(devtools, steps) {
  for (const [i, touchPoints] of steps.entries())
    await devtools.send("Input.dispatchTouchEvent", {
      type: i === 0 ? "touchStart" : "touchMove",
      touchPoints,
    });
  await devtools.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
}

/** A phone zooms out if the page is too wide, so `innerWidth` would grow too. */
async function look(page, name) {
  await page.screenshot({ path: join(PICTURES, `views-phone-${name}.png`) });
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.width, name);
  await assertNoViolations(page);
}

/** The position of a name on the screen. */
async function placeOf(page, name) {
  const { x, y } = (await mapTexts(page)).find(({ text }) => text === name);
  const canvas = await page.locator("canvas").boundingBox();
  return { x: canvas.x + x, y: canvas.y + y };
}

async function checkMap(page, gesture) {
  await waitForTexts(page, ["web", "db", "cruncher"]);
  await assertReadable(page);
  await look(page, "map");

  const distance = async () => {
    const [web, db] = [await placeOf(page, "web"), await placeOf(page, "db")];
    return Math.hypot(web.x - db.x, web.y - db.y);
  };
  const before = await distance();
  const { x, y } = await placeOf(page, "web");
  const fingers = (gap) => [-gap, gap].map((dy, id) => ({ id, x, y: y + dy }));
  await gesture(fingers(40), fingers(50), fingers(60));
  await page.waitForURL(/at=/);
  const factor = (await distance()) / before;
  assert.ok(Math.abs(factor - 1.5) < 0.1, `the pinch has zoomed by ${factor}`);

  // A finger moves a little during a tap.
  const name = await placeOf(page, "web");
  await gesture([{ x: name.x, y: name.y - 25 }], [{ x: name.x + 7, y: name.y - 25 }]);
  await page
    .getByRole("complementary", { name: "Details of web" })
    .getByRole("heading", { name: "Uses" })
    .waitFor();
  await look(page, "details");
}

async function checkLogs(page) {
  await page.getByRole("button", { name: "Logs", exact: true }).tap();
  const logs = page.getByRole("region", { name: "Logs: web", exact: true });
  await logs.getByText("listening").waitFor();
  await logs.getByRole("searchbox").fill("listen");
  await logs.locator("mark").waitFor();
  await look(page, "logs");
  assert.ok((await logs.boundingBox()).height > 0.9 * PHONE.height, "the logs fill the screen");
  for (const button of await logs.getByRole("button").all())
    assert.ok((await button.boundingBox()).height >= 36, "a finger can hit the button");
  await logs.getByRole("button", { name: "Close" }).tap();
  await page.getByRole("complementary").getByRole("button", { name: "Close" }).tap();
}

async function checkTable(page) {
  await page.getByRole("button", { name: /^View:/ }).tap();
  await page.getByRole("button", { name: "Table" }).tap();
  await page.getByRole("columnheader", { name: "Memory" }).waitFor();
  await page.getByRole("button", { name: "Name" }).tap();
  await page.getByRole("row").nth(1).getByText("backup").waitFor();
  await look(page, "table");
  await page.getByRole("row", { name: "cruncher" }).tap();
  await page.getByRole("complementary", { name: "Details of cruncher" }).waitFor();
}
