/** Large maps: cards of folded groups, the focus, and the edges of hubs. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { demo, freezeLive } from "./demo-fixture.mjs";
import { assertAccessible, node, page, panel, places } from "./fixture.mjs";
import { assertReadable, clickNode, clickText, mapTexts, waitForNames, waitForTexts } from "./map-texts.mjs";

beforeEach(() => page.setViewportSize({ width: 1440, height: 900 }));

const search = (text) => page.getByRole("combobox", { name: "Search nodes" }).fill(text);

/** Opens a demo whose map does not change. Returns the function that sends a diff. */
async function openFrozen(containers, hash = "") {
  const send = await freezeLive();
  await page.goto((await demo(containers)) + hash);
  return send;
}

for (const count of [10, 50, 150, 3000, 300]) {
  test(`with ${count} containers, everything on the first screen has a readable name`, async () => {
    await openFrozen(count);
    await waitForTexts(page, count > 10 ? ["postgres", "search"] : ["postgres"]);
    await waitForNames(page);
    await assertReadable(page);
  });
}

test("a click opens a group, the link contains it, and Back returns to the same places", async () => {
  await openFrozen(300);
  await waitForTexts(page, ["tools-3", "13 containers", "search"], ["vault"]);
  const before = await places();
  await assertAccessible();
  await clickText(page, "tools-3");
  await waitForTexts(page, ["vault", "shop-3"], ["search", "shop-2"]);
  await page.mouse.move(0, 0);
  await page.goBack();
  await waitForTexts(page, ["search", "shop-2"], ["vault"]);
  assert.deepEqual(await places(), before);

  await node("blog-2").getByRole("button").press("Enter");
  await page.waitForURL(/in=project.*blog-2/);
  await page.reload();
  await waitForTexts(page, ["wordpress", "mariadb", "shop-2"], ["search"]);
  await assertAccessible();
  await page.getByRole("button", { name: "Whole map", exact: true }).click();
  await waitForTexts(page, ["search"], ["wordpress"]);
});

test("a search result opens its group and its details", async () => {
  await openFrozen(300);
  await search("name:shop-4-postgres");
  await page.getByRole("option", { name: "shop-4-postgres-1" }).click();
  await panel("shop-4-postgres-1").waitFor();
  await waitForTexts(page, ["postgres", "worker ×5"], ["shop-2"]);
  await panel("shop-4-postgres-1").getByRole("button", { name: "Focus" }).click();
  await waitForTexts(page, ["shop-4-postgres", "shop-4-backup"], ["shop-4-redis"]);
});

test("one action shows only the clients and dependencies of a node, with a link of its own", async () => {
  const isFocused = () =>
    waitForTexts(page, ["shop-2-redis", "shop-2-api ×2", "shop-2-proxy"], ["shop-2-postgres", "shop-3"]);
  await openFrozen(300);
  await search("name:shop-2-redis");
  await page.getByRole("option", { name: "shop-2-redis-1" }).getByText("Focus").click();
  await isFocused();
  await page.reload();
  await isFocused();
  await waitForNames(page);

  const { x, y } = (await mapTexts(page)).find(({ text }) => text === "shop-2-api ×2");
  await page.locator("canvas").dblclick({ position: { x, y: y - 35 } });
  await waitForTexts(page, ["shop-2-postgres", "shop-2-web ×3"], ["shop-2-worker ×5"]);
  await page.keyboard.press("Escape");
  await waitForTexts(page, ["shop-3"]);
});

test("the edges of a scraper are a badge until it is selected", async () => {
  await openFrozen(50);
  await waitForTexts(page, ["prometheus", "→ 3"], [":9100"]);
  await clickNode(page, "prometheus");
  await waitForTexts(page, [":9100"]);
});
