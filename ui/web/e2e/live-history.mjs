/**
 * Looks at an incident on the page of a real peer, as a person does:
 *
 *   node e2e/live-history.mjs '{"url": "http://HOST:4040/", "before": "2026-12-26T14:03:20Z", "after": "…", …}'
 *
 * At `before`, all hosts ran, `replacedContainer` had the image `oldImage`, and the map had the `edge` `[client, server]`. By `after`,
 * `killedHost` with its `killedContainer` was killed, the container had the image `newImage`, and the edge was gone from the map. `url`
 * is the page of another host. Containers are named as on the page. `screenshots` is optional: a directory for a picture of each step.
 *
 * The exit code is 0 if everything works. Otherwise it is 1, and the script prints the step that failed.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { openBrowser } from "./browser.mjs";
import { historyOf } from "./history-strip.mjs";

/** Maximum number of changes between `before` and `after`. */
const CHANGES_MAX = 100;

const SILENT = /no data for/;

const incident = JSON.parse(process.argv[2]);
const { url, killedHost, killedContainer, replacedContainer, edge } = incident;
const [beforeMs, afterMs] = [Date.parse(incident.before), Date.parse(incident.after)];
/** The page omits the tag `latest`. */
const [oldImage, newImage] = [incident.oldImage, incident.newImage].map((image) =>
  image.replace(/:latest$/, ""),
);

const errors = [];
let page;
let ui;
/** What the first browser has seen of the comparison. */
let compared;

async function goTo(atMs, name = "time") {
  await ui.type(new Date(atMs).toISOString());
  await ui.waitForTime(atMs, atMs, name);
}

async function openDetails(label) {
  await ui.node(label).getByRole("button").focus();
  await page.keyboard.press("Enter");
  await ui.details(label).getByText("As it was at").waitFor();
  return ui.details(label);
}

async function closeDetails() {
  await page.getByRole("complementary").getByRole("button", { name: "Close" }).click();
}

/** Also checks that the details have no controls. */
async function expectImage(image) {
  const details = await openDetails(replacedContainer);
  await details.getByRole("button", { name: `Image ${image}` }).waitFor();
  assert.equal(
    await details.getByRole("button", { name: /^(Logs|Terminal|Stop|Restart)$/ }).count(),
    0,
    "controls",
  );
  await screenshot(`image-${image}`);
  await closeDetails();
}

async function expectRunning(label) {
  await ui
    .node(label)
    .filter({ hasNotText: SILENT })
    .filter({ hasNotText: "unknown" })
    .waitFor({ state: "attached" });
}

/** After some time, the map no longer shows a silent host. */
async function expectSilentOrAbsent(label) {
  await ui.node(label).filter({ hasNotText: SILENT }).waitFor({ state: "detached" });
}

async function openLiveMap() {
  await page.goto(url);
  await page.getByRole("contentinfo").getByText("Live", { exact: true }).waitFor();
  await expectRunning(edge[0]);
  await ui.open();
}

async function dragIntoThePast() {
  await ui.slider().hover();
  await page.mouse.down();
  await page.mouse.move(...(await ui.pointOf(beforeMs)), { steps: 5 });
  await page.mouse.up();
  await ui.waitForTime(0, afterMs - 1);
  await ui.strip.getByText(/\d\d:\d\d:\d\d, (.* ago|just now)/).waitFor();
}

async function seeEverythingAsItWas() {
  await goTo(beforeMs);
  await expectRunning(killedContainer);
  await page
    .getByRole("contentinfo")
    .getByRole("button", { name: /^\d+ hosts/ })
    .waitFor();
  await ui.edge(...edge).waitFor({ state: "attached" });
  await expectImage(oldImage);
}

async function seeTheKilledHost() {
  await page.getByRole("navigation").getByRole("button", { name: "Hosts" }).click();
  await page.keyboard.press("g");
  await expectRunning(killedHost);
  await (await openDetails(killedHost)).getByText("Kernel version").waitFor();
  await screenshot("killed-host");
  await closeDetails();
  await goTo(afterMs);
  await expectSilentOrAbsent(killedHost);
  await page.getByRole("navigation").getByRole("button", { name: "Containers" }).click();
}

async function seeTheResult() {
  for (const end of edge) await expectRunning(end);
  await ui.edge(...edge).waitFor({ state: "detached" });
  await expectSilentOrAbsent(killedContainer);
  await page
    .getByRole("contentinfo")
    .getByRole("button", { name: /^1 of \d+ hosts not responding/ })
    .waitFor();
  await expectImage(newImage);
}

/** Steps back until the edge is there again, and then one change forward. */
async function stepThroughChanges() {
  await ui.slider().focus();
  let atMs = afterMs;
  for (let steps = 0; (await ui.edge(...edge).count()) === 0; steps++) {
    assert.ok(steps < CHANGES_MAX && atMs > beforeMs, "no earlier change has the edge");
    await page.keyboard.press("ArrowLeft");
    atMs = await ui.waitForTime(0, atMs - 1);
    await waitForList();
  }
  await page.keyboard.press("ArrowRight");
  await ui.waitForTime(atMs + 1, afterMs);
  await ui.edge(...edge).waitFor({ state: "detached" });
}

/** The list of nodes follows the map after a few tasks. They have run when the page is idle. */
function waitForList() {
  return page.evaluate(() => new Promise((resolve) => requestIdleCallback(resolve)));
}

async function compare() {
  await goTo(beforeMs);
  await ui.button("Compare").click();
  await ui.waitForTime(beforeMs + 1, Infinity, "compare");
  await goTo(afterMs, "compare");
  compared = { list: await expectDifferences(), link: page.url() };
}

/** Returns the texts of all differences. */
async function expectDifferences() {
  const entry = (label) =>
    ui.differences.getByRole("listitem").filter({ has: page.getByText(label, { exact: true }) });
  await entry(edge.join(" → ")).filter({ hasText: "gone:" }).waitFor();
  await entry(replacedContainer)
    .filter({ hasText: "Replaced" })
    .getByText(`${oldImage} → ${newImage}`)
    .waitFor();
  await entry(killedContainer)
    .filter({ hasText: /Fell silent|gone:/ })
    .waitFor();
  await ui.node(replacedContainer).and(page.locator('[data-mark="changed"]')).waitFor({ state: "attached" });
  await ui.waitForTime(beforeMs);
  await ui.slider("Time to compare with").waitFor();
  return ui.differences.getByRole("listitem").allTextContents();
}

async function returnToLive() {
  await ui.slider().focus();
  await page.keyboard.press("Shift+L");
  await page.getByRole("contentinfo").getByText("Live", { exact: true }).waitFor();
  await ui.edge(...edge).waitFor({ state: "detached" });
}

async function openTheLink() {
  await page.goto(compared.link);
  assert.deepEqual(await expectDifferences(), compared.list);
}

async function screenshot(name) {
  if (incident.screenshots)
    await page.screenshot({ path: join(incident.screenshots, `history-${name.replace(/\W/g, "-")}.png`) });
}

/** Runs steps in a new browser with a profile of its own. */
async function inBrowser(options, steps) {
  // Peers sign their own certificates.
  const browser = await openBrowser({ ignoreHTTPSErrors: true, ...options });
  page = browser.page;
  ui = historyOf(page);
  page.on("pageerror", (error) => errors.push(String(error)));
  page.on(
    "console",
    (message) => message.type() === "error" && errors.push(`${message.text()} ${message.location().url}`),
  );
  try {
    for (const step of steps) {
      const failure = await step().catch((error) => error);
      await screenshot(step.name);
      if (failure) throw new Error(`${step.name} at ${page.url()}: ${failure.message}`);
    }
  } finally {
    await browser.close();
  }
}

try {
  await inBrowser({ timezoneId: "Europe/Berlin" }, [
    openLiveMap,
    dragIntoThePast,
    seeEverythingAsItWas,
    seeTheKilledHost,
    seeTheResult,
    stepThroughChanges,
    compare,
    returnToLive,
  ]);
  await inBrowser({ timezoneId: "Asia/Kolkata", colorScheme: "dark" }, [openTheLink]);
  assert.equal(errors.length, 0, "the page has reported errors");
  console.log("ok: the history shows the incident");
} catch (error) {
  console.error(`FAIL: ${error.message}; errors in the page: ${errors.join(", ") || "none"}`);
  process.exitCode = 1;
}
