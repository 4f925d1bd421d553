/** Sparklines open to charts. The charts of several nodes share one time cursor, and a link opens them again. */
import assert from "node:assert/strict";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(
  async (page) => {
    const dock = page.getByRole("region", { name: "Charts" });
    const cursor = dock.getByRole("slider", { name: "Time cursor" });
    const chart = (metric, node) => dock.getByRole("group", { name: `Chart of ${metric} of ${node}` });
    const details = (node) => page.getByRole("complementary", { name: `Details of ${node}` });
    const waitForLine = (metric, node) => chart(metric, node).getByRole("img", { name: / to / }).waitFor();
    const cursorSecond = async () => Number(await cursor.getAttribute("aria-valuenow"));
    const select = async (node) => {
      await page.locator(`[aria-label="Nodes"] [data-label="${node}"] button`).first().press("Enter");
      await details(node).waitFor();
    };
    const open = async (metric, node) => {
      await details(node)
        .getByRole("button", { name: `Chart of ${metric}` })
        .click();
      await waitForLine(metric, node);
    };

    // Charts stay open when other details are opened.
    await select("cruncher");
    await open("CPU", "cruncher");
    await select("web");
    await open("Memory", "web");
    await details("web")
      .getByRole("button", { name: /^Show \d+ more$/ })
      .first()
      .click();
    await open("Network out", "web");
    assert.equal(await dock.getByRole("img").count(), 3);
    await chart("Network out", "web")
      .getByText(/^[1-3]\d\d KB\/s$/)
      .waitFor();
    // The axes have round values and times.
    await page.waitForFunction(() =>
      [/^(128|256) KB\/s$/, /^\d\d:\d\d:[0-5][05]$/].every((label) =>
        window.mapTexts.some(({ text }) => label.test(text)),
      ),
    );

    // The mouse sets one time for all charts, and for the sparklines.
    const { width } = await cursor.boundingBox();
    const nearEnd = { position: { x: 0.96 * width, y: 60 } };
    await cursor.hover(nearEnd);
    await dock.locator(".dot").nth(2).waitFor();
    assert.match(
      await cursor.getAttribute("aria-valuetext"),
      /^[\d:]{8}: cruncher CPU [\d.]+ %, web Memory [\d.,]+ [KM]B, web Network out [\d.,]+ KB\/s$/,
    );
    const sparklines = details("web").getByRole("img", { name: /last two minutes/ });
    assert.equal(await details("web").locator("svg .cursor").count(), await sparklines.count());
    await page.mouse.move(5, 5);
    await dock.locator(".dot").first().waitFor({ state: "detached" });

    // New samples move the period, but not the cursor of the keyboard.
    await cursor.press("PageDown");
    const second = await cursorSecond();
    await cursor.press("ArrowRight");
    assert.equal(await cursorSecond(), second + 2);
    const end = await cursor.getAttribute("aria-valuemax");
    await cursor.and(page.locator(`:not([aria-valuemax="${end}"])`)).waitFor();
    assert.equal(await cursorSecond(), second + 2);
    await cursor.press("Escape");
    assert.equal(await cursor.getAttribute("aria-valuetext"), "Latest values");

    // The cursor of a finger stays.
    await details("web").getByRole("button", { name: "Close", exact: true }).click();
    await cursor.tap(nearEnd);
    await dock.locator(".dot").nth(2).waitFor();
    await checkLooks(page, "charts");

    // The address has the charts and their period. A longer period has the stored samples, also those of the other host.
    await dock.getByRole("button", { name: "1 h" }).click();
    const stored = page.waitForResponse(
      (response) => response.url().includes("api/history/metrics/") && response.ok(),
    );
    await page.reload();
    await stored;
    await waitForLine("CPU", "cruncher");
    await waitForLine("Network out", "web");
    await dock.getByText("The history has no samples").first().waitFor({ state: "detached" });

    // The charts of the past end at its moment.
    const pastSecond = Number(await cursor.getAttribute("aria-valuemax")) - 2;
    await page.goto(`${page.url()}&time=${new Date(1000 * pastSecond).toISOString()}`);
    await page.reload();
    await cursor.and(page.locator(`[aria-valuemax="${pastSecond}"]`)).waitFor();
    await chart("CPU", "cruncher")
      .getByRole("img", { name: /% to [\d.]+ %$/ })
      .waitFor();

    await dock.getByRole("button", { name: "Close the chart of Memory of web" }).click();
    await chart("Memory", "web").waitFor({ state: "detached" });
    await dock.getByRole("button", { name: "Close all charts" }).click();
    await dock.waitFor({ state: "detached" });
    assert.doesNotMatch(page.url(), /charts=/);
  },
  { hasTouch: true },
);
