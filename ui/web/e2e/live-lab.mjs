/**
 * Uses the page on a lab of real software, on a quiet day and in an outage. `benches/incidents/lab LAB page` runs it in the network of
 * the lab, with the variables of `real-page.mjs`:
 *
 *   node e2e/live-lab.mjs LAB WEBHOOK_PORT
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { on } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { assertCalm } from "./calm.mjs";
import { clickNode, mapTexts, waitForTexts } from "./map-texts.mjs";
import { assertSteady, positionsOf } from "./positions.mjs";
import { checkLooks, LOGS_LINK, onRealPage, PAGE_URL } from "./real-page.mjs";

const [lab, port] = process.argv.slice(2);

/** `quietMinutes` must be enough for the peers to learn the usual requests. */
const EXPECTED = {
  shop: {
    quietMinutes: 10,
    texts: ["api ×2", "ledger"],
    outage: "bad-deploy",
    headline: "shop/api:1.1",
    image: "shop/api:1.1",
    path: /shop\/api[^]*shop\/web[^]*shop\/proxy/,
    logLine: "KeyError",
  },
  web: {
    quietMinutes: 2,
    texts: ["app ×2", "api.payments.test"],
    outage: "missing-migration",
    headline: "lacks a table, column or database",
    image: "shop/app:1.1",
    path: /site\/app[^]*site\/haproxy/,
    logLine: "does not exist",
    hostWithSmallDisk: "web2",
  },
  selfhosted: { texts: ["traefik", "redmine"] },
}[lab];

const LAB_SCRIPT = fileURLToPath(new URL("../../../benches/incidents/lab", import.meta.url));
const inLab = (...words) => promisify(execFile)(LAB_SCRIPT, [lab, ...words]);
const part = (page, name) => page.getByRole("region", { name, exact: true });

const webhook = createServer(async (request, response) => {
  webhook.emit("message", await json(request));
  response.end();
});

/** Runs a command of the lab, and returns the next notification with this status. */
async function notificationAfter(command, status) {
  const messages = on(webhook, "message", { signal: AbortSignal.timeout(300_000) });
  await inLab(command, EXPECTED.outage);
  for await (const [message] of messages) if (message.status === status) return message;
}

async function openAnew(page, address = PAGE_URL) {
  await page.goto("about:blank");
  await page.goto(address);
}

async function theHealthyMapHoldsStill(page) {
  await page.goto(LOGS_LINK);
  await waitForTexts(page, [...EXPECTED.texts, /req\/s$/]);
  const first = new Map();
  for (let second = 0; second < 60 * EXPECTED.quietMinutes; second++) {
    const nodes = await page.$$eval('[aria-label="On the map"] li[data-x]', (items) =>
      items.map((li) => ({ ...li.dataset })),
    );
    const texts = (await mapTexts(page)).map(({ text }) => text);
    assert.ok(nodes.length > 5 && texts.includes(EXPECTED.texts[0]), `after ${second} s: ${texts}`);
    for (const { label, x, y } of nodes.filter(({ label }) => label !== "The Internet")) {
      assert.deepEqual([x, y], first.get(label) ?? [x, y], `${label} has moved after ${second} s`);
      first.set(label, [x, y]);
    }
    await page.waitForTimeout(1000);
  }
  await openAnew(page);
  await waitForTexts(page, EXPECTED.texts);
  await assertCalm(page);
  await checkLooks(page, `${lab}-healthy`);
}

async function theNotificationTellsAllWithoutAClick(page) {
  await openAnew(page, (await notificationAfter("break", "firing")).link);
  await page.getByRole("heading", { name: EXPECTED.headline }).waitFor();
  await part(page, "From the cause to its users").filter({ hasText: EXPECTED.path }).waitFor();
  await part(page, "Timeline").getByText(EXPECTED.image).first().waitFor();
  await part(page, "What is different").getByText(EXPECTED.logLine).first().waitFor();
  await checkLooks(page, `${lab}-problem`);
  await openAnew(page);
  await waitForTexts(page, [/% errors$/]);
  await checkLooks(page, `${lab}-outage`);
  await notificationAfter("mend", "resolved");
}

async function twoActionsShowWhatHappened(page) {
  await openAnew(page);
  await page.getByRole("button", { name: "All is well" }).click();
  await part(page, "Past problems").getByRole("button", { name: EXPECTED.headline }).first().click();
  await part(page, "Timeline").getByText("The problem ends").waitFor();
}

async function twoActionsShowTheLatencyAroundADeployment(page) {
  await openAnew(page);
  await assertCalm(page);
  await clickNode(page, EXPECTED.texts[0]);
  await page.getByRole("button", { name: "1 d", exact: true }).click();
  await page
    .getByRole("img", { name: /^Latency/ })
    .locator(".mark:not(.problem)")
    .first()
    .waitFor({ state: "attached" });
  await checkLooks(page, `${lab}-deployment`);
}

async function oneActionShowsTheFullDisk(page) {
  await inLab("break", "disk-full");
  await openAnew(page);
  await page.getByRole("navigation").getByRole("button", { name: "Hosts" }).click();
  const row = page.getByRole("row").nth(1).filter({ hasText: EXPECTED.hostWithSmallDisk });
  await row.locator('.bar[data-alert="danger"]').waitFor();
  await checkLooks(page, `${lab}-hosts`);
}

async function unrelatedContainersMoveNothing(page) {
  const docker = (...words) => inLab("on", "1", "docker", ...words);
  await page.goto(LOGS_LINK);
  await waitForTexts(page, [...EXPECTED.texts, /req\/s$/]);
  // A visitor comes only every few seconds, and each new connection is another graph.
  await page.waitForTimeout(120_000);
  await assertSteady(page, {
    labels: Object.keys(await positionsOf(page)),
    added: ["aardvark"],
    add: () =>
      docker("run", "--detach", "--name=aardvark", "--network=none", "--entrypoint=sleep", "minio:1", "1000"),
    remove: async () => {
      await docker("rm", "--force", "aardvark");
      await page.locator('[data-label="aardvark"]').waitFor({ state: "detached" });
    },
  });
  await checkLooks(page, `${lab}-healthy`);
}

async function theHostHasItsPage(page) {
  await openAnew(page);
  await page.getByRole("navigation").getByRole("button", { name: "Hosts" }).click();
  await page.getByRole("row").nth(1).click();
  await page.getByRole("button", { name: "Charts", exact: true }).click();
  await page.getByRole("group", { name: "Chart of Memory by workload" }).waitFor();
  await checkLooks(page, `${lab}-host`);
}

const OUTAGE_STEPS = [
  theHealthyMapHoldsStill,
  theNotificationTellsAllWithoutAClick,
  twoActionsShowWhatHappened,
  twoActionsShowTheLatencyAroundADeployment,
  ...(EXPECTED.hostWithSmallDisk ? [oneActionShowsTheFullDisk] : []),
];

const STEPS = [...(EXPECTED.outage ? OUTAGE_STEPS : [unrelatedContainersMoveNothing]), theHostHasItsPage];

async function runSteps(page) {
  page.setDefaultTimeout(120_000);
  for (const step of STEPS) {
    console.log(`${lab}: ${step.name}`);
    await step(page);
  }
}

webhook.listen(port).unref();
await onRealPage(runSteps, { link: "" });
