/** Tests of the details panel in Chromium, against the real server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { API, demo, nodesOf, open, REDIS, WEB } from "./demo-fixture.mjs";
import { assertAccessible, node, page, panel, select, waitForNodes } from "./fixture.mjs";

test("no table of the details is wider than the panel", async () => {
  const long = "a-service-with-a-rather-long-name-that-nobody-can-remember";
  await page.route(/api\/(topology\/containers|edge)\//, async (route) => {
    const response = await route.fetch();
    await route.fulfill({
      response,
      body: (await response.text()).replace(/"label":"(shop-)?redis/g, `"label":"${long}`),
    });
  });
  const url = await demo();
  const { [WEB]: web, [REDIS]: redis } = await nodesOf(url);
  const card = (key, ...ids) => `#/containers?${key}=${encodeURIComponent(["containers", ...ids].join("~"))}`;
  for (const width of [1440, 1280, 390]) {
    await page.setViewportSize({ width, height: 800 });
    for (const hash of [card("node", web.id), card("edge", web.id, redis.id)]) {
      await page.goto("about:blank");
      await page.goto(url + hash);
      const tables = page.getByRole("complementary").getByRole("table");
      await tables.getByText(long).first().waitFor();
      const tooWide = await page.getByRole("complementary").evaluate((aside) =>
        [aside, ...aside.querySelectorAll("*")]
          .filter((element) => element.scrollWidth > element.clientWidth && element.clientWidth > 0)
          .filter((element) => /auto|scroll/.test(getComputedStyle(element).overflowX))
          .map((element) => `${element.tagName}: ${element.scrollWidth} in ${element.clientWidth} px`),
      );
      assert.deepEqual(tooWide, [], `${hash} at ${width} px`);
    }
  }
});

test("the details lead with the state and the clients, and end with closed labels", async () => {
  await open();
  await select(WEB);
  await panel(WEB).getByRole("button", { name: "Docker labels", expanded: false }).waitFor();
  assert.match(
    await panel(WEB).innerText(),
    /Running for .*Image example.org\/shop\/web:5.2.*Host vm-1.*Memory.*Used by.*Uses.*Info.*Docker labels/s,
  );
  assert.doesNotMatch(await panel(WEB).innerText(), /of 32 GB/, "the memory of the host is no limit");
});

test("values can be copied, and everything is available as JSON", async () => {
  await open();
  await select(WEB);
  await panel(WEB).getByRole("button", { name: "Copy Compose project" }).focus();
  await page.keyboard.press("Enter");
  const search = page.getByRole("combobox", { name: "Search the map" });
  await search.press("Control+V");
  assert.equal(await search.inputValue(), "shop");
  await search.fill("");
  await panel(WEB).getByRole("button", { name: "Show as JSON" }).click();
  const text = await panel(WEB).locator("pre").textContent();
  assert.equal(JSON.parse(text).node.label, WEB);
  await assertAccessible();
});

test("a parent can be shown on its own map", async () => {
  const image = "example.org/shop/web";
  await open();
  await select(WEB);
  await panel(WEB)
    .getByRole("button", { name: `Image ${image}:5.2` })
    .click();
  await panel(image).getByRole("button", { name: "Show in by image" }).click();
  await waitForNodes([
    "traefik",
    image,
    "example.org/shop/api",
    "postgres",
    "redis",
    "The Internet",
    "api.stripe.com",
  ]);
  await panel(image).waitFor();
  await node(image).locator('[aria-pressed="true"]').waitFor({ state: "attached" });
});

test("a server and an edge show their requests, and errors inside TLS are unknown", async () => {
  const { [WEB]: web } = await nodesOf(await open());
  await select(WEB);
  await panel(web.label).getByRole("button", { name: "Show 5 more" }).click();
  await panel(web.label)
    .getByRole("button", { name: /Latency \(p95\)/ })
    .waitFor();
  const uses = panel(web.label).getByRole("table", { name: "Uses" });
  await uses.getByText(/ requests\/s, [0-9.]+ % errors, p95 0\.[0-9]+ ms$/).waitFor();
  await uses.getByRole("button", { name: "Connections with shop-api-1" }).click();
  await page.getByRole("complementary").getByText("HTTP/1", { exact: true }).waitFor();
  await assertAccessible();
  await select(API);
  await panel(API).getByRole("button", { name: "Connections with api.stripe.com" }).click();
  await page.getByRole("complementary").getByText("TLS, which hides errors").waitFor();
  await page.getByRole("complementary").getByText("unknown", { exact: true }).waitFor();
});
