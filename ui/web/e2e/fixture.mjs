/**
 * What all page tests need: a browser, and for each test a new page. A test fails if the page reports an error, for example
 * content that the content security policy has blocked. The server comes from `demo.mjs`, `demo-fixture.mjs` or `mock-fixture.mjs`.
 */
import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach } from "node:test";
import { assertNoViolations } from "./accessibility.mjs";
import { onErrors, openBrowser } from "./browser.mjs";
import { recordTexts } from "./map-texts.mjs";

export let browser;
export let page;
let errors;
const cleanups = [];

before(async () => {
  browser = await openBrowser();
  await recordTexts(browser.context);
});

after(async () => {
  await browser.close();
});

beforeEach(async () => {
  errors = [];
  page = await browser.context.newPage();
  watch(page);
});

afterEach(async () => {
  await page.unrouteAll({ behavior: "ignoreErrors" });
  for (const open of browser.context.pages().slice(1)) await open.close();
  for (const cleanup of cleanups.splice(0)) await cleanup();
  assert.deepEqual(
    errors.filter((text) => !/ERR_CONNECTION_REFUSED|net::ERR/.test(text)),
    [],
    "errors in the page, including blocked content",
  );
});

/** Collects the errors of a page. Call this for windows that a test opens. */
export function watch(opened) {
  onErrors(opened, (text) => errors.push(text));
}

/** Forgets the errors with this text, for tests that expect them. */
export function ignoreErrors(text) {
  errors = errors.filter((error) => !error.includes(text));
}

/** Runs `cleanup` after the pages of this test are closed. A failed check of the errors would skip another `afterEach`. */
export function afterTest(cleanup) {
  cleanups.push(cleanup);
}

/** Removes what the page has stored for an address. An earlier test may have had the same port. */
export async function clearStorage(address) {
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Storage.clearDataForOrigin", {
    origin: new URL(address).origin,
    storageTypes: "local_storage",
  });
  await devtools.detach();
}

export const node = (label) => page.locator(`[aria-label="On the map"] [data-label="${label}"]`);
export const panel = (label) => page.getByRole("complementary", { name: `Details of ${label}` });

/** Waits until the list of nodes contains exactly these labels. */
export async function waitForNodes(labels) {
  await page.waitForFunction((want) => {
    const found = [...document.querySelectorAll('[aria-label="On the map"] li')];
    return (
      found.length === want.length && want.every((label) => found.some((li) => li.dataset.label === label))
    );
  }, labels);
}

/** The position of each node on the map. Waits until all nodes have one. */
export async function places() {
  await page.locator('[aria-label="On the map"]').waitFor({ state: "attached" });
  await page.waitForFunction(() =>
    [...document.querySelectorAll('[aria-label="On the map"] li')].every((li) => li.dataset.x !== undefined),
  );
  return page.$$eval('[aria-label="On the map"] li', (items) =>
    Object.fromEntries(items.map((li) => [li.dataset.label, [li.dataset.x, li.dataset.y]])),
  );
}

/** Opens the details of a node. */
export async function select(label) {
  await node(label).getByRole("button").focus();
  await page.keyboard.press("Enter");
  await panel(label).waitFor();
}

/** Checks the accessibility of the page in its current state with the tool axe. Each problem fails the test. */
export async function assertAccessible(opened = page) {
  await assertNoViolations(opened);
}
