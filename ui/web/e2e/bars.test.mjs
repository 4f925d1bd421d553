/** Tests of the bars around the map and of their menus, in Chromium. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseInMenu, chooseInView, menuButton, openMenu, openView } from "./bars.mjs";
import { assertCalm, assertFewControls } from "./calm.mjs";
import {
  API,
  demo,
  editJson,
  freezeLive,
  nodesOf,
  open as openDemo,
  partyOf,
  REDIS,
} from "./demo-fixture.mjs";
import { assertAccessible, page } from "./fixture.mjs";
import { mapTexts, waitForTexts } from "./map-texts.mjs";
import { mock, open } from "./mock-fixture.mjs";
import { MockHistory } from "./mock-history.mjs";

const DESKTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };

const button = (name) => page.getByRole("button", { name });
const problems = () => page.getByRole("region", { name: "Problems" });
const nextFrame = () =>
  page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));

const crash = (node) => ({
  id: node.label,
  severity: "critical",
  kind: "crashed",
  class: "ended",
  subject: `tokyo/${node.label}`,
  summary: `tokyo/${node.label} has crashed with the exit code 137`,
  impact: "tokyo/client and two other workloads cannot reach it",
  differences: [],
  affected: [],
  edges: [],
  until: null,
  since: new Date().toISOString(),
  parties: [partyOf(`tokyo/${node.label}`, node)],
});

/** The middle of each text of the map in the window. */
async function textsInWindow() {
  await nextFrame();
  const canvas = await page.locator("canvas").boundingBox();
  return (await mapTexts(page)).map((text) => ({ ...text, x: canvas.x + text.x, y: canvas.y + text.y }));
}

test("with all tabs of Kubernetes, a login and several problems, the page has few controls, and they fit any width", async () => {
  new MockHistory(mock).record(mock.now() - 60_000, [...mock.nodes.values()]);
  mock.changes.fill();
  mock.setState(mock.byName("redis"), "Exited (137)");
  mock.problems = ["redis", "api", "web"].map((name) => crash(mock.byName(name)));
  const known = mock.topologies();
  mock.topologies = () => [
    ...known,
    ...["Processes", "Pods", "Workloads", "Services"].map((name) => ({
      ...known[1],
      name,
      url: `/api/topology/${name.toLowerCase()}`,
    })),
  ];
  await page.setViewportSize(DESKTOP);
  await open("#/containers?token=exec");
  for (const name of ["Services", "Changes", "Logged in", "Logs", "Details", "+ 2 more", "1 host", "History"])
    await button(name).waitFor();
  await assertFewControls(page);

  for (const width of [1440, 1400, 1200, 1000, 760, 390]) {
    await page.setViewportSize({ width, height: 800 });
    const outside = await page.$$eval("header button, .problem-row button, footer button", (buttons) =>
      buttons
        .filter((one) => one.getBoundingClientRect().right > innerWidth)
        .map(({ textContent }) => textContent),
    );
    assert.deepEqual(outside, [], `at ${width} px`);
  }
});

test("a problem that begins or ends moves no node on the screen", async () => {
  let current = [];
  await editJson("**/api/problems*", (body) => (body.problems = current));
  const nodes = await nodesOf(await openDemo());
  await waitForTexts(page, ["proxy"]);
  const placeOfProxy = async () => (await textsInWindow()).find(({ text }) => text === "proxy");
  const before = await placeOfProxy();
  for (const list of [[nodes[REDIS], nodes[API]].map(crash), []]) {
    current = list;
    await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
    await problems().waitFor({ state: list.length > 0 ? "visible" : "detached" });
    assert.deepEqual(await placeOfProxy(), before);
  }
});

for (const size of [DESKTOP, PHONE]) {
  test(`at ${size.width} px, the first screen says what is broken, and no control covers a text of the map`, async () => {
    await freezeLive();
    await page.setViewportSize(size);
    await page.goto(await demo(20));
    await problems().getByText("shop/search was killed: out of memory").waitFor();
    await assertCalm(page);
  });
}

test("the button of the view names the mode, and counts the choices that differ from the default", async () => {
  await openDemo();
  await button(/^View: Map$/).waitFor();
  await chooseInView(page, "Traffic");
  await chooseInView(page, "Any");
  await button("View: Map 2 changed").waitFor();
  await chooseInView(page, "Table");
  await button("View: Table 1 changed").waitFor();
});

test("the menu View has fewer than 15 controls", async () => {
  await page.goto(await demo(50));
  const menu = await openView(page);
  await menu.getByLabel("Line width").waitFor();
  assert.ok((await menu.locator("button, select, input").count()) < 15);
});

test("the keyboard enters each menu, and returns to its button", async () => {
  await openDemo();
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await button(/^View:/).focus();
  await press("Enter", "Tab", "Tab", "Enter");
  await button("View: Table").and(page.locator(":focus")).waitFor();
  await press("Tab", "Tab", "Enter");
  await button("Share").press("Enter");
  await button("Save the map as SVG").waitFor();
  await press("Tab");
  await page.getByRole("dialog", { name: "Share" }).locator(":focus").waitFor();
  await press("Escape");
  await menuButton(page, "Log in").and(page.locator(":focus")).waitFor();
});

test("the button of the hosts warns of a failing source, and leads to the sources and the unwatched machines", async () => {
  await editJson("**/api/probes", ([{ sources }]) =>
    Object.assign(sources[0], { state: "degraded", reason: "slow" }),
  );
  await page.goto(await demo(50));
  await button("1 of 4 hosts not responding · 1 source with problems").click();
  await page.getByText(/: slow \(/).waitFor();
  for (const [opener, name] of [
    ["Data sources", "Data sources"],
    ["Add a host", "Add a host"],
  ]) {
    await page.getByRole("button", { name: opener, exact: true }).click();
    await page.getByRole("dialog", { name }).getByRole("listitem").first().waitFor();
    await assertAccessible();
    await page.keyboard.press("Escape");
  }
});

test("axe finds no problem in the menus, in both themes", async () => {
  await page.goto(`${await demo(20)}#/containers?lines=traffic`);
  const openers = [openView, openMenu, () => problems().getByRole("button").last().click()];
  for (const theme of ["dark", "light"]) {
    await chooseInMenu(page, `Switch to the ${theme} theme`);
    for (const openOne of openers) {
      await openOne(page);
      await assertAccessible();
      await page.keyboard.press("Escape");
    }
  }
});
