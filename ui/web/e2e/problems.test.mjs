/** Tests of the list of problems and of their marks on the map, in Chromium. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  API,
  changeLive,
  demo,
  editJson,
  nodesOf,
  open as openDemo,
  partyOf,
  REDIS,
  SHOP,
  WEB,
} from "./demo-fixture.mjs";
import {
  assertAccessible,
  ignoreErrors,
  node,
  page,
  panel,
  places,
  select,
  waitForNodes,
} from "./fixture.mjs";
import { STORY } from "./demo.mjs";
import { historyOf } from "./history-strip.mjs";
import { clickText, waitForTexts } from "./map-texts.mjs";
import { mock, open, url } from "./mock-fixture.mjs";
import { MINUTE_MS, MockHistory } from "./mock-history.mjs";

const list = () => page.getByRole("region", { name: "Problems", exact: true });
const button = (name) => list().getByRole("button", { name });
const problemPage = () => page.getByRole("article");
const part = (name) => page.getByRole("region", { name, exact: true });
const ago = (minutes) => new Date(Date.now() - minutes * MINUTE_MS).toISOString();

const difference = (kind, minutes, text, more) => ({
  subject: "shop/api",
  kind,
  since: ago(minutes),
  text,
  weight: 1,
  ...more,
});
const REFUSAL = difference("traffic", 5, "shop/api cannot connect to <img src=x>: refused");

/** The node `redis` was removed, and `api` cannot reach it. */
function outage(api, redis, more = {}) {
  const server = partyOf("shop/redis", redis);
  return {
    id: "redis",
    severity: "critical",
    kind: "removed",
    class: "ended",
    subject: "shop/redis",
    summary: "shop/redis was removed",
    impact: "shop/api cannot reach it",
    differences: [REFUSAL],
    affected: ["shop/api", "shop/web"],
    since: ago(5),
    until: null,
    parties: [server],
    edges: [{ client: partyOf("shop/api", api), server, destination: "10.0.0.4:6379", failure: "refused" }],
    ...more,
  };
}

const outageOfMock = (more) => outage(mock.byName("api"), mock.byName("redis"), more);

/** A warning about something else than `problem`. */
const warning = (problem, id) => ({
  ...problem,
  id,
  severity: "warning",
  subject: id,
  summary: `${id} is paused`,
  impact: "",
  affected: [],
  parties: [],
  edges: [],
});

/** Lets the page ask for the problems at once. */
const refresh = () => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

test("a problem comes first, and its dead server keeps its place on the map while it lasts", async () => {
  let problems = [];
  await editJson("**/api/problems*", (body) => (body.problems = problems));
  const live = await changeLive();
  await openDemo();
  const before = await places();
  assert.equal(await list().count(), 0);
  const removal = outage(live.named(API), live.named(REDIS));
  problems = [removal, warning(removal, "one"), warning(removal, "two")];
  live.remove(live.named(REDIS));
  await refresh();
  await list().getByText("shop/redis was removed. shop/api cannot reach it. For 5 min.").waitFor();
  assert.match(await page.title(), /^1 problem, 2 warnings · Containers/);
  await waitForTexts(page, ["redis", "removed", "refused"]);
  await node(API).getByText("redis (refused)").waitFor({ state: "attached" });
  const { redis: placeholder, ...others } = await places();
  assert.deepEqual({ ...others, [REDIS]: placeholder }, before);

  await clickText(page, "refused");
  await problemPage().getByText("shop/api cannot connect to <img src=x>: refused").waitFor();
  await problemPage().getByText("shop/api, shop/web").waitFor();
  await page.keyboard.press("Escape");
  assert.equal(await list().getByText("is paused").count(), 0);
  await button("+ 2 more").click();
  await part("Open").getByRole("button", { name: "two is paused" }).waitFor();
  await assertAccessible();
  await page.getByRole("button", { name: "Back to the map" }).click();

  problems = [];
  await refresh();
  await list().waitFor({ state: "detached" });
  await waitForNodes(SHOP.filter((label) => label !== REDIS));
  assert.match(await page.title(), /^Containers/);
});

test("the link of a problem tells its story after its end, also as Markdown and on a phone", async () => {
  const address = await demo();
  const nodes = await nodesOf(address);
  const ended = outage(nodes[API], nodes[REDIS], {
    reference: "redis-1",
    since: ago(30),
    notified: ago(29),
    until: ago(20),
    suspects: ["shop/redis", "shop/dns"],
    differences: [difference("change", 31, "shop/redis was updated: memory limit 256 MB → 48 MB"), REFUSAL],
    steps: [
      { endpoint: partyOf("shop/redis", nodes[REDIS]), impact: "was removed" },
      { endpoint: partyOf("shop/api", nodes[API]), impact: "fails 100 % of requests" },
    ],
  });
  await editJson(/api\/problems\?(reference=redis-1|since)/, (body) => (body.problems = [ended]));
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.goto(`${address}#/?problem=redis-1`);
  assert.match(await part("Timeline").innerText(), /48 MB[^]*first symptom[^]*notification[^]*ends/);
  assert.match(await part("From the cause to its users").innerText(), /shop\/redis[^]*shop\/api\s+fails 100/);
  await assertAccessible();
  await page.getByRole("button", { name: "Copy as Markdown" }).click();
  await page.getByText("Copied the problem").waitFor();
  const markdown = await page.evaluate(() => navigator.clipboard.readText());
  assert.match(markdown, /^# Critical: shop\/redis was removed\n[^]*- shop\/dns\n[^]*\\<img src=x\\>/);

  await page.setViewportSize({ width: 390, height: 800 });
  assert.ok(await problemPage().evaluate(({ scrollWidth, clientWidth }) => scrollWidth <= clientWidth));
  await page.getByRole("button", { name: "Back to the map" }).click();
  await page.getByRole("button", { name: "All is well" }).click();
  await page.getByText("has seen no problem since").waitFor();
  await part("Past problems").getByRole("button", { name: "lasted 10 min" }).waitFor();
  await page.goto(`${address}#/?problem=0123456789abcdef-1`);
  await page.getByText("does not know that problem").waitFor();
});

test("a new error in a log takes the place of the green banner, and its list has the message", async () => {
  const log = { host: "a", container: "b", quote: 1 };
  const error = difference("log", 2, "shop/api keeps logging a new error", { log });
  await editJson("**/api/problems*", (body) => Object.assign(body, { problems: [], newErrors: [error] }));
  const message = { time: ago(2), headline: "ERROR no <b>price</b>", gist: "no <b>price</b>", lines: [] };
  await page.route("**/quotes/1", (route) => route.fulfill({ json: message }));
  await openDemo("", await demo());
  await page.getByRole("button", { name: "No outage seen. shop/api keeps logging a new error" }).click();
  await part("New errors in logs").getByText("no <b>price</b>").waitFor();
  assert.equal(await page.getByText("All is well").count(), 0);
  await assertAccessible();
});

test("the edges of the whole failing path are marked", async () => {
  const address = await demo();
  const nodes = await nodesOf(address);
  const removal = outage(nodes[API], nodes[REDIS], { explains: ["shop/api"] });
  await editJson("**/api/problems*", (body) => (body.problems = [removal]));
  await openDemo("", address);
  await node(WEB)
    .getByText(/api.* \(affected\)/)
    .waitFor({ state: "attached" });
  assert.doesNotMatch(await node(API).textContent(), /affected/);
});

test("the details of an affected container have its problem, and not those of others", async () => {
  const address = await demo();
  const nodes = await nodesOf(address);
  const removal = outage(nodes[API], nodes[REDIS]);
  await editJson("**/api/problems*", (body) => (body.problems = [removal, warning(removal, "other")]));
  await openDemo("", address);
  await select(WEB);
  const problems = panel(WEB).getByRole("list", { name: "Problems" }).getByRole("listitem");
  assert.match(await problems.innerText(), /shop\/redis was removed. shop\/api cannot reach it/);
  await assertAccessible();
});

test("a problem offers the logs and a start, and says how to get a missing role", async () => {
  mock.setState(mock.byName("redis"), "Exited (137)");
  mock.problems = [outageOfMock({ kind: "crashed" })];
  await open("#token=logs");
  await button("Logs").click();
  await page.getByRole("region", { name: "Logs: shop/redis" }).first().getByText("listening on").waitFor();
  await button("Start").click({ force: true });
  await page.getByRole("status").filter({ hasText: "lifecycle" }).waitFor();
  await page.goto(`${url}#token=lifecycle`);
  await button("Start").click();
  await list().getByText("Started.").waitFor();
  assert.deepEqual(mock.controls.changes, ["start redis"]);
  await button("Start").waitFor({ state: "detached" });
});

test("the timeline marks problems, the past has its own, and a problem compares with the time before", async () => {
  const [history, ui] = [new MockHistory(mock), historyOf(page)];
  const ended = outageOfMock({ summary: "shop/redis was stopped", since: ago(30), until: ago(20) });
  mock.problems = [outageOfMock(), ended];
  const sinceMs = Date.parse(mock.problems[0].since);
  history.record(mock.now() - 50 * MINUTE_MS, [...mock.nodes.values()]);
  mock.remove(mock.byName("redis").id);
  history.record(sinceMs, [...mock.nodes.values()]);
  await open();
  await ui.open();
  await ui.strip.locator(".problem").nth(1).waitFor();
  await page.mouse.click(...(await ui.pointOf(mock.now() - 25 * MINUTE_MS)));
  await ui.strip.getByText(ended.summary).waitFor();
  await list().getByText(ended.summary).waitFor();
  await ui.button("Back to live").click();
  await list().getByText("was removed").waitFor();
  await button("Details").click();
  await page.getByRole("button", { name: "Compare the map" }).click();
  await ui.waitForTime(sinceMs - MINUTE_MS);
  await ui.node("redis").and(page.locator('[data-mark="gone"]')).waitFor({ state: "attached" });
  // The charts have looked for the removed container.
  ignoreErrors("status of 404");
});

test("the page works with a peer that knows no problems", async () => {
  await page.route("**/api/problems*", (route) =>
    route.fulfill({ status: 404, json: { error: "no such route" } }),
  );
  const response = page.waitForResponse(/api\/problems/);
  await openDemo();
  assert.equal((await response).status(), 404);
  assert.equal(await list().count(), 0);
  await page.goto("about:blank");
  ignoreErrors("status of 404");
});

test("the page does not say that all is well while it cannot get the problems", async () => {
  await page.goto(await demo(20, STORY.healthy));
  const allIsWell = page.getByRole("button", { name: "All is well" });
  await allIsWell.waitFor();
  await page.route(/api\/problems/, (route) => route.abort());
  await allIsWell.waitFor({ state: "detached" });
  await page.unrouteAll();
  await allIsWell.waitFor();
});

test("the healthy demo has a past problem, with its deployment and its charts", async () => {
  await page.goto(await demo(20, STORY.healthy));
  await page.getByRole("button", { name: "All is well" }).click();
  await part("Past problems").getByRole("button").click();
  await part("Timeline").getByText("shop/api:5.3").waitFor();
  await part("Around its beginning").getByText("Latency").first().waitFor();
  await page.getByRole("banner").getByRole("button", { name: "Changes" }).click();
  await part("Changes").getByText("shop/api:5.3").first().waitFor();
  // The charts have looked for the replaced container.
  ignoreErrors("status of 404");
});

test("in the outage of the demo, the search finds the crashed container, and the problem quotes its log", async () => {
  await page.goto(await demo(20, STORY.outage));
  await list().getByText("shop/search was killed: out of memory").waitFor();
  await node(API).getByText("(unreachable)").waitFor({ state: "attached" });
  await page.getByRole("combobox", { name: "Search" }).fill("name:search");
  await page.getByRole("option", { name: "name: shop-search-1" }).click();
  await panel("shop-search-1").getByRole("button", { name: "Logs" }).first().waitFor();
  await button("Details").click();
  await problemPage().getByText("cannot allocate 256 MB").waitFor();
});
