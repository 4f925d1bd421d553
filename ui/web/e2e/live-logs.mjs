/**
 * Goes from a problem to its log, and searches in it. `scope/tests/e2e/logs.rs` prepares the peers:
 *
 *   node e2e/live-logs.mjs LINK_OF_A_VIEWER LINK_WITH_THE_ROLE_LOGS out.png
 *
 * The exit code is 0 if this works.
 */
import assert from "node:assert/strict";
import { openBrowser } from "./browser.mjs";

const [viewerLink, readerLink, screenshot] = process.argv.slice(2);
const { page, close } = await openBrowser({
  ignoreHTTPSErrors: true,
  viewport: { width: 1440, height: 900 },
});
const problems = page.getByRole("article");
const pane = page.getByRole("region", { name: /^Logs: / });
const line = (text) => pane.locator(".line", { hasText: text });
const picture = (name) => page.screenshot({ path: screenshot.replace(/\.png$/, `-${name}.png`) });

async function openProblem(link) {
  await page.goto("about:blank");
  await page.goto(link);
  const banner = page.getByRole("region", { name: "Problems" });
  const summary = /shop\/api crashed/;
  await banner.getByText(summary).waitFor();
  await banner.getByRole("button", { name: /Details|more/ }).click();
  // If there are further problems, this is a row of their list. Otherwise it is already the heading.
  await page
    .getByRole("button", { name: summary })
    .or(page.getByRole("heading", { name: summary }))
    .click();
}

/** Waits until a line is marked, and in the visible part of the pane. */
async function isRevealed(text) {
  const current = await pane.locator(".line.current", { hasText: text }).elementHandle();
  await page.waitForFunction((element) => {
    const [own, frame] = [element, element.closest(".scroller")].map((it) => it.getBoundingClientRect());
    return own.top >= frame.top && own.bottom <= frame.bottom;
  }, current);
}

async function readQuote() {
  await openProblem(viewerLink);
  await problems.getByText(/The message cannot be shown.*scope login/).waitFor();
  await openProblem(readerLink);
  await problems.getByText("unknown option zebracrossing in postgres://app:***@db/app").waitFor();
  await picture("quote");
  await problems.getByRole("button", { name: "Show in the log" }).first().click();
  await line("INFO later 30").waitFor();
  await isRevealed("zebracrossing");
  await picture("marked");
}

async function unfold() {
  assert.equal(await line("old.py").isVisible(), false);
  await line("ERROR old trouble").getByRole("button", { name: "2 more lines" }).click();
  await line("old.py").waitFor();
  assert.match(await line("KeyError").getAttribute("class"), /\berror\b/);
  await line("WARNING slow query table=orders").getByRole("button", { name: "Fields" }).click();
  await line("table: orders").waitFor();
  await picture("unfolded");
}

async function scrollUp() {
  const numbers = async () =>
    (await line("INFO request").allTextContents()).map((text) => Number(text.split(" ").at(-1)));
  const [oldest] = await numbers();
  await pane.locator(".scroller").hover();
  await page.mouse.wheel(0, -1_000_000);
  await line(new RegExp(`INFO request ${oldest - 1}$`)).waitFor();
  const all = await numbers();
  assert.deepEqual(
    all,
    Array.from(all, (_, i) => 15_001 - all.length + i),
    "no line is missing or repeated",
  );
}

async function search() {
  await pane.getByRole("button", { name: "Regular expression" }).click();
  await pane.getByLabel("Search in the text").fill("ne+dle|request 7500$");
  await pane.getByText("2 lines", { exact: true }).waitFor();
  await picture("results");
  await line("request 7500").getByRole("button", { name: "Context" }).click();
  await line(/request 7499$/).waitFor();
  await isRevealed(/request 7500$/);
  await pane.getByRole("button", { name: "Back to the results" }).click();
  await line("needle in the first line").waitFor();
  await pane.getByLabel("Search in the text").fill("ne(");
  await pane.getByRole("alert").getByText("regular expression").waitFor();
}

async function showErrorsOfProject() {
  await pane.getByLabel("Search in the text").fill("");
  await pane.getByLabel("Level").selectOption("Errors");
  await pane.getByRole("button", { name: "All of shop" }).click();
  await line("alpha/shop-web-1 | ERROR web is sad").waitFor();
  await line("beta/shop-api-1 | ERROR old trouble").waitFor();
  assert.equal(await line("INFO").count(), 0);
}

try {
  for (const step of [readQuote, unfold, scrollUp, search, showErrorsOfProject]) await step();
} finally {
  await page.screenshot({ path: screenshot });
  await close();
}
