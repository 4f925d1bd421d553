/**
 * Measures the CPU time of the page's main thread for one update in which the metrics of all containers change. The mock has 25
 * containers on each host. Usage: `node e2e/update-cost.mjs 10000`.
 */
import { openBrowser } from "./browser.mjs";
import { MockResources } from "./mock-resources.mjs";
import { MockPeer } from "./mock.mjs";

const UPDATES = 5;
/** The page is idle if it uses less CPU time than this between two checks. */
const IDLE_MS = 8;
const CHECK_MS = 1000;

const nodes = Number(process.argv[2] ?? 10_000);
const mock = new MockPeer({ nodes });
const resources = new MockResources(mock, Math.ceil(nodes / 25));
const url = await mock.listen();
clearInterval(mock.timer);
const { context, page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
page.setDefaultTimeout(180_000);
const devtools = await context.newCDPSession(page);
await devtools.send("Performance.enable", { timeDomain: "threadTicks" });

async function usedMs() {
  const { metrics } = await devtools.send("Performance.getMetrics");
  return 1000 * metrics.find(({ name }) => name === "TaskDuration").value;
}

/** Waits until the page is idle, and returns its CPU time. */
async function settledMs() {
  for (;;) {
    const before = await usedMs();
    await page.waitForTimeout(CHECK_MS);
    const now = await usedMs();
    if (now - before < IDLE_MS) return now;
  }
}

const VIEWS = { honeycomb: '[role="listbox"]', map: '[aria-label="Nodes"]' };
for (const [view, sign] of Object.entries(VIEWS)) {
  await page.goto(`${url}#/containers?view=${view}&group=host&metric=docker_cpu_total_usage`);
  await page.locator(sign).first().waitFor({ state: "attached" });
  const costs = [];
  let before = await settledMs();
  for (let i = 0; i < UPDATES; i++) {
    mock.tick += 1;
    const measured = [...mock.nodes.values()].filter(({ pseudo }) => !pseudo);
    for (const node of measured) node.metrics = resources.metricsOf(node);
    mock.send({ measured });
    const after = await settledMs();
    costs.push(Math.round(after - before));
    before = after;
  }
  console.log(`${view}, ${nodes} containers: ${costs.join(", ")} ms`);
}
await close();
await mock.stop();
