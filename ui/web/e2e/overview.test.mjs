/** Large maps: cards of folded groups, the focus, and the edges of hubs. */
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { assertCalm } from "./calm.mjs";
import { demo, freezeLive } from "./demo-fixture.mjs";
import { assertAccessible, node, page, panel, places } from "./fixture.mjs";
import { clickNode, clickText, mapTexts, waitForTexts } from "./map-texts.mjs";
import { mock, url } from "./mock-fixture.mjs";
import { cluster } from "./synthetic.mjs";

beforeEach(() => page.setViewportSize({ width: 1440, height: 900 }));

const search = (text) => page.getByRole("combobox", { name: "Search the map" }).fill(text);

/** Opens a demo whose map does not change. Returns the function that sends a diff. */
async function openFrozen(containers, hash = "") {
  const send = await freezeLive();
  await page.goto((await demo(containers)) + hash);
  return send;
}

for (const count of [10, 50, 150, 3000, 300]) {
  test(`with ${count} containers, the first screen has readable names and few controls`, async () => {
    await openFrozen(count);
    await waitForTexts(page, count > 10 ? ["postgres", "search"] : ["postgres"]);
    await assertCalm(page);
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
  await assertCalm(page);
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
  await assertCalm(page);

  const { x, y } = (await mapTexts(page)).find(({ text }) => text === "shop-2-api ×2");
  await page.locator("canvas").dblclick({ position: { x, y: y - 35 } });
  await waitForTexts(page, ["shop-2-postgres", "shop-2-web ×3"], ["shop-2-worker ×5"]);
  await page.keyboard.press("Escape");
  await waitForTexts(page, ["shop-3"]);
});

test("the edges of a scraper are a badge until it is selected", async () => {
  await openFrozen(50);
  await waitForTexts(page, ["prometheus", "→ 3"], [":9093"]);
  await clickNode(page, "prometheus");
  await waitForTexts(page, [":9093"]);
});

test("at 300 containers, the cause needs no click, and the clients of a database need two", async () => {
  await openFrozen(300);
  await page.getByRole("region", { name: "Problems" }).getByText("shop/search was killed").waitFor();
  await waitForTexts(page, ["search", "out of memory"]);
  await clickText(page, "blog-4");
  await clickNode(page, "mariadb");
  await panel("blog-4-mariadb-1")
    .getByRole("table", { name: "Used by" })
    .getByText("blog-4-wordpress-1")
    .waitFor();
});

test("at 300 containers, logs need three actions, and the changes of the last hour one", async () => {
  mock.put(...cluster(300).filter(({ pseudo }) => !pseudo));
  mock.changes.fill();
  await page.goto(`${url}#/containers?token=logs`);
  await waitForTexts(page, [/^\d+ containers$/], ["web"]);
  await search("client");
  await page.getByRole("option", { name: "client" }).click();
  await panel("client").getByRole("button", { name: "Logs" }).click();
  await page.getByRole("region", { name: "Logs: client" }).waitFor();

  await page.getByRole("banner").getByRole("button", { name: "Changes" }).click();
  await page.getByText("changes in the last hour").waitFor();
});
