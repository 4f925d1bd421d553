/** A sparkline opens the page with all charts of its node. They share one time cursor, and a link opens them again. */
import assert from "node:assert/strict";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(
  async (page) => {
    const chart = (title) => page.getByRole("group", { name: `Chart of ${title}`, exact: true });
    const cursorOf = (title) => chart(title).getByRole("slider", { name: "Time cursor" });
    const cursor = cursorOf("CPU");
    const secondOf = async (slider) => Number(await slider.getAttribute("aria-valuenow"));

    await page.locator('[aria-label="On the map"] [data-label="web"] button').first().press("Enter");
    await page.getByRole("button", { name: "Chart of Memory" }).click();
    await chart("Network")
      .getByText(/^[1-3]\d\d KB\/s$/)
      .waitFor();

    // The mouse sets one time for all charts.
    const nearEnd = { position: { x: 0.96 * (await cursor.boundingBox()).width, y: 60 } };
    await cursor.hover(nearEnd);
    assert.match(await cursorOf("Memory").getAttribute("aria-valuetext"), /^[\d:]{8}: Memory [\d.,]+ [KM]B$/);
    assert.equal(await secondOf(cursorOf("Network")), await secondOf(cursor));
    await page.mouse.move(5, 5);

    // New samples move the period, but not the cursor of the keyboard.
    await cursor.press("PageDown");
    const second = await secondOf(cursor);
    const end = await cursor.getAttribute("aria-valuemax");
    await cursor.and(page.locator(`:not([aria-valuemax="${end}"])`)).waitFor();
    assert.equal(await secondOf(cursor), second);
    await cursor.press("Escape");
    assert.equal(await cursor.getAttribute("aria-valuetext"), "Latest values");

    // The cursor of a finger stays.
    await cursor.tap(nearEnd);
    await cursorOf("Memory").locator(".line").waitFor({ state: "attached" });

    // The charts of the past end at its moment.
    const live = page.url();
    await page.getByText("The history has no samples").waitFor({ state: "detached" });
    const pastSecond = Number(await cursor.getAttribute("aria-valuemax")) - 2;
    await page.goto(`${live}&time=${new Date(1000 * pastSecond).toISOString()}`);
    await page.reload();
    await cursor.and(page.locator(`[aria-valuemax="${pastSecond}"]`)).waitFor();

    // Each host has its own trends, also the one that does not serve the page.
    for (const row of [1, 2]) {
      await page.goto(live.replace(/#.*/, "#/hosts?view=table&sort=name"));
      await page.getByRole("grid").getByRole("row").nth(row).click();
      await page.getByRole("button", { name: "Charts", exact: true }).click();
      for (const title of ["CPU by workload", "Memory by workload", "Disk space", "Network", "Load"])
        await chart(title).waitFor();
    }
    await checkLooks(page, "charts");
    await page.getByRole("button", { name: "Week" }).click();
    await page.reload();
    await page.getByText("There are no older samples yet").waitFor();
    await page.getByRole("button", { name: "Back", exact: true }).click();
    assert.doesNotMatch(page.url(), /charts=/);
  },
  { hasTouch: true },
);
