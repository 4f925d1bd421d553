/**
 * Uses the controls of a container on the page of a real peer, as a person does:
 *
 *   node e2e/live-controls.mjs --link 'https://HOST:4040/#token=…' --container web --screenshot out.png
 *
 * The script logs in with the link, reads a variable, follows the logs, works in a shell, plans its maintenance and stops it.
 * The container needs busybox and a variable with the value `only-on-its-host`, and its logs must contain the line `listening`.
 *
 * The exit code is 0 if everything works. Otherwise it is 1, and the script prints the step that failed.
 */
import { parseArgs } from "node:util";
import { onErrors, openBrowser } from "./browser.mjs";

const { values: flags } = parseArgs({
  options: {
    link: { type: "string" },
    container: { type: "string" },
    screenshot: { type: "string", default: "" },
  },
});

/** A shell command that prints the size of the terminal at the start and after each change, until Ctrl-C. */
const WATCH_SIZE = `sh -c 'trap "busybox stty size" WINCH; busybox stty size; while :; do sleep 0.1; done'`;

/** A line with the size of the terminal: rows, then columns. */
const SIZE = /^\d+ \d+\s*$/;

const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 900, height: 800 };

const [link, name] = [flags.link, flags.container];
let page;

const details = () => page.getByRole("complementary", { name: `Details of ${name}` });
const action = (label) => details().getByRole("button", { name: label, exact: true });
const pane = (title) => page.getByRole("region", { name: `${title}: ${name}`, exact: true });
const logLine = (text) => pane("Logs").locator(".line", { hasText: text });
const screenLine = (text) => pane("Terminal").locator(".xterm-rows > div", { hasText: text });

async function logIn() {
  await page.goto(link);
  await page.locator(`[aria-label="On the map"] [data-label="${name}"] button`).first().focus();
  await page.keyboard.press("Enter");
  await action("Environment variables").click();
  await details().getByText("only-on-its-host").waitFor();
}

async function followLogs() {
  await action("Logs").click();
  await logLine("listening").waitFor();
}

async function runCommands() {
  await action("Terminal").click();
  await screenLine("#").first().waitFor();
  await page.keyboard.type("echo $((6 * 7))\r");
  await screenLine(/^42\s*$/).waitFor();
  // The output of the container's main process goes to the logs.
  await page.keyboard.type("echo $((7 * 7)) lines >/proc/1/fd/1\r");
  await logLine(/49 lines$/).waitFor();
  // The peer sends only a part of this output at once. The rest comes after the page has acknowledged the first part.
  await page.keyboard.type("busybox seq 100000\r");
  await screenLine(/^100000\s*$/).waitFor();
}

async function resize() {
  await page.keyboard.type(`${WATCH_SIZE}\r`);
  await screenLine(SIZE).waitFor();
  const columns = async () => Number((await screenLine(SIZE).last().textContent()).trim().split(" ")[1]);
  const before = await columns();
  await page.setViewportSize(NARROW);
  await screenLine(SIZE).nth(1).waitFor();
  const after = await columns();
  if (after >= before) throw new Error(`the terminal has ${after} columns, and had ${before} before`);
  await page.keyboard.press("Control+c");
  await page.setViewportSize(WIDE);
}

async function endShell() {
  await page.keyboard.type("exit 3\r");
  await pane("Terminal").getByText("The program has ended with exit code 3.").waitFor();
}

async function maintain() {
  await action("Maintenance").click();
  await details().getByLabel("Reason").fill("new disk");
  await action("Save").click();
  await details()
    .getByText(/Under maintenance .* until .*: new disk/)
    .waitFor();
  await action("End maintenance").click();
  await action("End maintenance").waitFor({ state: "detached" });
}

async function stop() {
  await action("Stop").click();
  await details().getByText(`Stop ${name}?`).waitFor();
  await action("Stop").click();
  await details().getByText("Stopped.", { exact: true }).waitFor();
  await action("Start").waitFor();
}

async function main() {
  if (!link || !name) throw new Error("--link or --container is missing");
  // Peers sign their own certificates.
  const { page: opened, close } = await openBrowser({ viewport: WIDE, ignoreHTTPSErrors: true });
  page = opened;
  const errors = [];
  onErrors(page, (text) => errors.push(text));
  try {
    for (const step of [logIn, followLogs, runCommands, resize, endShell, maintain, stop]) {
      await step().catch((error) => {
        throw new Error(`${step.name}: ${error.message}; errors in the page: ${errors.join(", ") || "none"}`);
      });
    }
    if (errors.length > 0) throw new Error(`errors in the page: ${errors.join(", ")}`);
  } finally {
    if (flags.screenshot !== "") await page.screenshot({ path: flags.screenshot }).catch(() => undefined);
    await close();
  }
}

try {
  await main();
  console.log(`ok: the controls of ${name} work`);
} catch (error) {
  console.error(`FAIL: ${error.message}`);
  process.exitCode = 1;
}
