/**
 * Opens the page of a real peer in a browser and checks its content:
 *
 *   node e2e/live.mjs --url http://HOST:PORT --nodes client,web --edges 'client>web' --screenshot out.png [--open web]
 *
 * More flags: --topology containers, --absent gone,older, --theme dark, --login LINK from `scope login`.
 * With --calm, the first screen must pass the checks of `calm.mjs`.
 * If no DNS server knows the name in --url, --address 10.0.0.1 gives the IP address for this name. Then the script waits
 * until a program responds there, and accepts any certificate.
 *
 * With --peers alpha=live,beta=live, the script opens the peers panel and waits until the panel and the nodes show these
 * states. If --peers-later alpha=live,beta=suspect is given too, the script saves the first screenshot, waits for these
 * later states, and saves a second screenshot to --screenshot-later.
 *
 * Nodes and edges are read from the list for screen readers. The exit code is 0 if the page shows what is expected.
 * Otherwise it is 1, and the script prints the differences.
 */
import { rename, writeFile } from "node:fs/promises";
import { parseArgs } from "node:util";
import { openBrowser, STEP_MS } from "./browser.mjs";
import { assertCalm } from "./calm.mjs";
import { recordTexts } from "./map-texts.mjs";

const { values: flags } = parseArgs({
  options: {
    url: { type: "string" },
    login: { type: "string", default: "" },
    address: { type: "string", default: "" },
    topology: { type: "string", default: "" },
    nodes: { type: "string", default: "" },
    edges: { type: "string", default: "" },
    absent: { type: "string", default: "" },
    open: { type: "string", default: "" },
    screenshot: { type: "string", default: "" },
    peers: { type: "string", default: "" },
    "peers-later": { type: "string", default: "" },
    "screenshot-later": { type: "string", default: "" },
    calm: { type: "boolean", default: false },
    theme: { type: "string", default: "light" },
  },
});

const parsePeers = (text) => list(text).map((peer) => peer.split("="));
const list = (text) => text.split(",").filter((part) => part !== "");

/** Runs in the page. Returns whether the page shows what is expected, or a list of the differences if `explain` is true. */
function compare({ nodes, edges, absent, peers, explain }) {
  const items = [...document.querySelectorAll('[aria-label="On the map"] li')];
  const named = (label) => items.filter((li) => li.dataset.label === label);
  const connects = ([from, to]) =>
    named(from).some((li) =>
      [...li.querySelectorAll("[data-server]")].some((span) => span.textContent === to),
    );
  const rows = [...document.querySelectorAll("#peers [data-peer]")];
  const isStale = (li) => /no data for/.test(li.querySelector("button").textContent);
  const isShown = ([host, life]) =>
    rows.some((row) => row.dataset.peer === host && row.classList.contains(life)) &&
    named(host).some((li) => isStale(li) === (life !== "live"));
  const wrong = [
    ...nodes.filter((label) => named(label).length === 0).map((label) => `missing node ${label}`),
    ...absent.filter((label) => named(label).length > 0).map((label) => `unexpected node ${label}`),
    ...edges.filter((edge) => !connects(edge)).map((edge) => `missing edge ${edge.join(">")}`),
    ...peers
      .filter((peer) => !isShown(peer))
      .map((peer) => `the peers or nodes do not show ${peer.join("=")}`),
    ...(peers.length > 0 && rows.length !== peers.length
      ? [`${rows.length} peers instead of ${peers.length}`]
      : []),
    // Other nodes can come and go all the time, and each new one waits a moment for its position.
    ...[...nodes, ...edges.flat(), ...peers.map(([host]) => host)]
      .flatMap(named)
      .filter((li) => li.dataset.x === undefined)
      .map((li) => `no position for node ${li.dataset.label}`),
  ];
  return explain ? wrong : wrong.length === 0;
}

async function open(page) {
  if (flags.login !== "") {
    await page.goto(flags.login);
    await page.locator('[aria-label="On the map"] li').first().waitFor({ state: "attached" });
  }
  const address = new URL(flags.url);
  const panel = flags.peers === "" ? "" : "?panel=peers";
  if (flags.topology + panel !== "") address.hash = `#/${flags.topology}${panel}`;
  const end = Date.now() + STEP_MS;
  for (;;) {
    const response = await page.goto(address.href).catch((error) => error);
    // With --address, the page comes from a proxy, which may start after this script. So the script repeats the request until
    // it succeeds.
    if (flags.address === "" || response?.ok?.() || Date.now() > end) {
      if (response instanceof Error) throw response;
      return;
    }
    await page.waitForTimeout(100);
  }
}

/** Flags of the browser for --address. */
function addressFlags() {
  if (flags.address === "") return [];
  const { hostname } = new URL(flags.url);
  return [`--host-resolver-rules=MAP ${hostname} ${flags.address}`, "--ignore-certificate-errors"];
}

async function check(page, want) {
  try {
    await page.waitForFunction(compare, want);
  } catch (error) {
    const wrong = await page.evaluate(compare, { ...want, explain: true });
    const shown = await page.$$eval('[aria-label="On the map"] li', (items) =>
      items.map((li) => li.dataset.label),
    );
    const reason = wrong.length > 0 ? wrong.join(", ") : error.message;
    throw new Error(`${reason}; the page shows: ${shown.join(", ") || "nothing"}`, { cause: error });
  }
}

async function openDetails(page) {
  if (flags.open === "") return;
  await page.locator(`[aria-label="On the map"] [data-label="${flags.open}"] button`).first().focus();
  await page.keyboard.press("Enter");
  await page
    .getByRole("complementary", { name: `Details of ${flags.open}` })
    .getByRole("heading", { name: "Info" })
    .waitFor();
}

/** Waits until nothing moves. Two frames are enough, because the browser runs with reduced motion. */
async function settle(page) {
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
}

/** Saves a screenshot. The file appears only when it is complete, so another process can wait for it. */
async function screenshot(page, path) {
  await settle(page);
  if (path === "") return;
  await writeFile(`${path}.part`, await page.screenshot());
  await rename(`${path}.part`, path);
}

async function main() {
  if (!flags.url) throw new Error("--url is missing");
  const want = {
    nodes: list(flags.nodes),
    edges: list(flags.edges).map((edge) => edge.split(">")),
    absent: list(flags.absent),
    peers: parsePeers(flags.peers),
  };
  const later = { ...want, peers: parsePeers(flags["peers-later"]) };
  const colorScheme = flags.theme === "dark" ? "dark" : "light";
  const viewport = { width: 1440, height: 900 };
  const { context, page, close } = await openBrowser({ colorScheme, viewport }, addressFlags());
  const errors = [];
  page.on("pageerror", (error) => errors.push(String(error)));
  try {
    await recordTexts(context);
    await open(page);
    await check(page, want);
    if (flags.calm) await assertCalm(page);
    await openDetails(page);
    if (later.peers.length > 0) {
      await screenshot(page, flags.screenshot);
      await check(page, later);
    }
    if (errors.length > 0) throw new Error(`errors in the page: ${errors.join(", ")}`);
  } finally {
    const last = later.peers.length > 0 ? flags["screenshot-later"] : flags.screenshot;
    await screenshot(page, last).catch(() => undefined);
    await close();
  }
  console.log(`ok: the page of ${flags.url} shows ${want.nodes.length} nodes and ${want.edges.length} edges`);
}

try {
  await main();
} catch (error) {
  console.error(`FAIL: ${error.message}`);
  process.exitCode = 1;
}
