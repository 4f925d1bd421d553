/** Starts Chromium for the tests, with a temporary profile and without network traffic in the background. */
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

/** Time limit of each action: the same as in the Rust tests (node/base/testwait). */
export const STEP_MS = 240_000;

const FLAGS = [
  "--headless",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  // A second name for this machine. The page does not know that this name is local, so tests use it as the name of
  // another machine.
  "--host-resolver-rules=MAP other-machine.test 127.0.0.1",
];

/**
 * If a terminal opens slowly, the page asks for the reason with a plain request, see `TerminalSession.refusal`. The status 426 means
 * that the peer has no objection. Chromium logs it as an error.
 */
const SLOW_TERMINAL = "status of 426";

/** Calls `report` with the text of each exception of a page, and of each error in its console. */
export function onErrors(page, report) {
  page.on("pageerror", (error) => report(String(error)));
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().includes(SLOW_TERMINAL)) report(message.text());
  });
}

function findChromium() {
  const candidates = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, "chromium"));
  const found = candidates.find(existsSync);
  if (!found) throw new Error("chromium is not on the PATH: run `make setup`, or set CHROMIUM");
  return found;
}

/**
 * Opens a browser with one page. `flags` are added to the flags above. `close` ends the browser and removes its
 * profile.
 */
export async function openBrowser(options = {}, flags = [], preferences = {}) {
  const profile = await mkdtemp(join(tmpdir(), "scope-page-"));
  await mkdir(join(profile, "Default"));
  await writeFile(join(profile, "Default/Preferences"), JSON.stringify(preferences));
  const context = await chromium.launchPersistentContext(profile, {
    executablePath: process.env.CHROMIUM ?? findChromium(),
    // Chromium refuses to start its sandbox as root.
    chromiumSandbox: process.getuid() !== 0,
    args: [...FLAGS, ...flags],
    viewport: { width: 1280, height: 800 },
    colorScheme: "light",
    reducedMotion: "reduce",
    ...options,
  });
  context.setDefaultTimeout(STEP_MS);
  const page = context.pages()[0] ?? (await context.newPage());
  const close = async () => {
    await context.close();
    await rm(profile, { recursive: true, force: true });
  };
  return { context, page, close };
}
