/**
 * What the tests in `views/` need. They look at the real hosts of scope/tests/e2e/views.rs, which sets these variables:
 *
 * - `VIEW_LINK`, `LOGS_LINK`: login links with these roles.
 * - `PICTURES`: the directory for screenshots.
 *
 * With `PAGE_DIST`, the browser loads the page from this directory. So a change of the page needs no new peer.
 */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { extname, join } from "node:path";
import { assertNoViolations } from "./accessibility.mjs";
import { openBrowser } from "./browser.mjs";
import { recordTexts } from "./map-texts.mjs";

export const { VIEW_LINK, LOGS_LINK, PICTURES, PAGE_DIST } = process.env;

/** The address of the page, without a token. */
export const PAGE_URL = VIEW_LINK.split("#")[0];

export const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 390, height: 844 };

/** Chromium does not know where a page from `PAGE_DIST` comes from, and would refuse its WebSockets to a private address. */
const FLAGS = PAGE_DIST ? ["--ip-address-space-overrides=10.0.0.0/8=public"] : [];
const TYPES = { ".js": "text/javascript", ".css": "text/css", ".html": "text/html" };

/**
 * Opens a browser, logs in with `link` unless it is empty, and runs `test` with the page. Fails if the page reports an error. `options` are
 * those of the browser.
 */
export async function onRealPage(test, { link = VIEW_LINK, ...options } = {}) {
  const { context, page, close } = await openBrowser(
    {
      viewport: DESKTOP,
      ignoreHTTPSErrors: true,
      ...options,
    },
    FLAGS,
  );
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (line) => line.text().includes("Content Security Policy") && errors.push(line.text()));
  try {
    await recordTexts(context);
    if (PAGE_DIST) await loadFrom(context, PAGE_DIST);
    if (link !== "") {
      await page.goto(link);
      await page.locator('[aria-label="On the map"] [data-label="web"]').waitFor({ state: "attached" });
    }
    await test(page);
    assert.deepEqual(errors, []);
  } catch (error) {
    await page.screenshot({ path: join(PICTURES, `views-failed-${process.pid}.png`) });
    throw error;
  } finally {
    await close();
  }
}

async function loadFrom(context, directory) {
  await context.route(
    ({ origin, pathname }) => PAGE_URL.startsWith(origin) && /^\/($|assets\/)/.test(pathname),
    async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1) || "index.html";
      await route.fulfill({ contentType: TYPES[extname(name)], body: await readFile(join(directory, name)) });
    },
  );
}

/**
 * Shows the page in both themes, on a phone and on a desktop. Each time it checks the accessibility, checks that nothing is wider than the
 * screen, and takes the screenshot `views-NAME-THEME-WIDTH.png`.
 */
export async function checkLooks(page, name) {
  for (const size of [PHONE, DESKTOP]) {
    await page.setViewportSize(size);
    for (const theme of ["dark", "light"]) {
      await page.emulateMedia({ colorScheme: theme });
      await page.locator(`html[data-theme="${theme}"]`).waitFor({ state: "attached" });
      await assertNoViolations(page);
      assert.ok(
        await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
        `${name} is too wide`,
      );
      await page.screenshot({ path: join(PICTURES, `views-${name}-${theme}-${size.width}.png`) });
    }
  }
}
