/**
 * Measures the CPU time of the page's main thread for each step of a demo, in which the metrics of most containers change. A demo has 25
 * containers on each host. Usage: `node e2e/update-cost.mjs 10000`.
 */
import { openBrowser } from "./browser.mjs";
import { startDemo } from "./demo.mjs";

/** `STEP` in `topology/src/demo.rs`. */
const STEP_MS = 2000;
/** During the first steps, the page still loads its parts and computes the layout. */
const [IGNORED_STEPS, STEPS] = [10, 5];

const containers = Number(process.argv[2] ?? 10_000);
const { url, stop } = await startDemo(containers);
const { context, page, close } = await openBrowser({ viewport: { width: 1440, height: 900 } });
page.setDefaultTimeout(180_000);
const devtools = await context.newCDPSession(page);
await devtools.send("Performance.enable", { timeDomain: "threadTicks" });

/** Waits for some steps, and returns the CPU time of the page. */
async function usedMsAfter(steps) {
  await page.waitForTimeout(steps * STEP_MS);
  const { metrics } = await devtools.send("Performance.getMetrics");
  return 1000 * metrics.find(({ name }) => name === "TaskDuration").value;
}

await page.goto(`${url}#/containers?group=host&metric=docker_cpu_total_usage`);
await page.locator('[aria-label="Nodes"]').first().waitFor({ state: "attached" });
const before = await usedMsAfter(IGNORED_STEPS);
const cost = ((await usedMsAfter(STEPS)) - before) / STEPS;
console.log(`${containers} containers: ${Math.round(cost)} ms`);
await close();
await stop();
