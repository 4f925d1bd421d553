/** Tests of actions, logs and terminals in Chromium, against a mock peer. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { chooseInMenu, menuButton } from "./bars.mjs";
import { assertAccessible, browser, ignoreErrors, page, panel, select, watch } from "./fixture.mjs";
import { mock, open, url } from "./mock-fixture.mjs";
import { container, hostNode } from "./synthetic.mjs";

/** Opens the page with a token, and the details of a container. */
async function openAs(role, label = "web") {
  await open(`#token=${role}`);
  await select(label);
}

const action = (name, label = "web") => panel(label).getByRole("button", { name, exact: true });
const pane = (name) => page.getByRole("region", { name, exact: true }).first();
const rows = (where) => where.locator(".xterm-rows");
const account = () => page.getByRole("region", { name: "Login" });
const logLine = (text) => pane("Logs: web").locator(".line", { hasText: text });

/** Clicks the button of an action, and then the button of the same name in its confirmation. */
async function confirm(name) {
  await action(name).click();
  await action("Cancel").waitFor();
  await action(name).click();
}

/** Waits until a condition in this process is true. */
async function until(condition, what) {
  const end = Date.now() + 15_000;
  while (!condition()) {
    assert.ok(Date.now() < end, `still not true: ${what}`);
    await new Promise((done) => setTimeout(done, 10));
  }
}

/** The only open terminal, after it has sent its prompt. */
async function terminal(where = pane("Terminal: web")) {
  await rows(where).getByText("$").first().waitFor();
  assert.equal(mock.controls.terminals.size, 1);
  return [...mock.controls.terminals][0];
}

test("forbidden actions are disabled and say why", async () => {
  await open();
  await select("web");
  await panel("web")
    .getByText("This needs a token: run sudo scope login on tokyo and open the link.")
    .waitFor();
  assert.equal(await action("Stop").getAttribute("aria-disabled"), "true");
  await action("Stop").click({ force: true });
  // The page is open already, so the browser only changes the hash.
  await page.goto(`${url}#token=logs`);
  await menuButton(page, "Logged in").waitFor();
  assert.doesNotMatch(page.url(), /token/);
  await select("web");
  await panel("web")
    .getByText(/^Stop, Restart, Pause, Kill: this needs a token with the role lifecycle/)
    .waitFor();
  assert.equal(await action("Logs").getAttribute("aria-disabled"), "false");
  assert.deepEqual(mock.controls.changes, []);
});

test("a container can be stopped and started, and only valid actions are shown", async () => {
  await openAs("lifecycle");
  mock.controls.held = [];
  await confirm("Stop");
  await panel("web").getByText("Stopping…").waitFor();
  assert.equal(await action("Restart").getAttribute("aria-disabled"), "true");
  await until(() => mock.controls.held.length === 1, "the request has arrived");
  mock.controls.held.pop()();
  mock.controls.held = null;
  await panel("web").getByText("Stopped.").waitFor();
  await action("Start").waitFor();
  assert.equal(await action("Stop").count(), 0);
  mock.controls.nextError = "the port 80 is already in use";
  await action("Start").click();
  await panel("web").getByText("Start failed: the port 80 is already in use").waitFor();
  await action("Start").click();
  await panel("web").getByText("Started.").waitFor();
  assert.deepEqual(mock.controls.changes, ["stop web", "start web", "start web"]);
  ignoreErrors("status of 500");
});

test("a change that takes long shows what the host says, until the container has changed", async () => {
  await openAs("lifecycle");
  mock.controls.isSlow = true;
  for (const [name, done] of [
    ["Restart", "Restarted."],
    ["Stop", "Stopped."],
  ]) {
    mock.controls.held = [];
    await confirm(name);
    await panel("web")
      .getByText(`The container runtime still works on this: ${name.toLowerCase()}.`)
      .waitFor();
    await action("More…").click();
    assert.equal(await action("Kill").getAttribute("aria-disabled"), "false", "it can still be killed");
    await action("Cancel").click();
    assert.equal(await panel("web").getByText(done).count(), 0);
    mock.controls.held.pop()();
    await panel("web").getByText(done).waitFor();
  }
});

test("an action that interrupts clients names them, and Enter or Escape cancels it", async () => {
  await openAs("lifecycle");
  for (const [name, key] of [
    ["Stop", "Enter"],
    ["Restart", "Escape"],
    ["Pause", "Enter"],
    ["Kill", "Enter"],
  ]) {
    if (["Pause", "Kill"].includes(name)) await action("More…").click();
    await action(name).click();
    await panel("web").getByText("web? client uses it.").waitFor();
    await action("Cancel").and(page.locator(":focus")).waitFor();
    await page.keyboard.press(key);
  }
  await action("Stop").click();
  await assertAccessible();
  assert.deepEqual(mock.controls.changes, []);
});

test("dangerous actions ask first", async () => {
  await openAs("lifecycle");
  await action("More…").click();
  await action("Kill").click();
  await panel("web").getByLabel("Signal").selectOption("HUP");
  await action("Send").click();
  await panel("web").getByText("The signal was sent.").waitFor();
  await action("Remove").click();
  await panel("web")
    .getByText(/^Remove web\?/)
    .waitFor();
  await page.keyboard.press("Escape");
  // The button `Remove` has the focus again. The first Enter shows the query, and the second Enter cancels.
  await page.keyboard.press("Enter");
  await panel("web")
    .getByText(/^Remove web\?/)
    .waitFor();
  await page.keyboard.press("Enter");
  await action("Start").waitFor();
  assert.deepEqual(mock.controls.changes, ["kill web HUP"]);
  await confirm("Remove");
  await panel("web").getByText("This no longer exists.").first().waitFor();
  assert.deepEqual(mock.controls.changes, ["kill web HUP", "remove web"]);
  ignoreErrors("status of 404");
});

test("the details say why a container on another host cannot be controlled", async () => {
  await openAs("exec");
  mock.put(container("far", { host: "osaka" }));
  await select("far");
  await panel("far")
    .getByText("Cannot reach osaka: it does not respond (addresses: 192.0.2.11:4030).")
    .waitFor();
  mock.controls.controlsHost.set("web", "this container is privileged");
  await select("web");
  await panel("web")
    .getByText(/^Terminal, Attach: this container is privileged: tokyo limits everybody to the role exec/)
    .waitFor();
  ignoreErrors("status of 502");
});

test("logs are followed, searched and downloaded, and continue after an interruption without repetition", async () => {
  await openAs("logs");
  await action("Logs").click();
  await logLine("upstream api responded").waitFor();
  assert.match(await logLine("upstream").getAttribute("class"), /stderr/);
  assert.equal(await logLine("INFO").locator(".ansi-2").textContent(), "INFO");
  await logLine("INFO")
    .getByText(/^Dec 21, \d\d:58:00.000$/)
    .waitFor();

  mock.controls.log("first new line");
  await logLine("first new line").waitFor();
  mock.controls.interruptLogs();
  mock.controls.log("written during the interruption");
  await logLine("written during the interruption").waitFor();
  assert.equal(await pane("Logs: web").locator(".line").count(), 5, "no line is repeated");
  assert.match(mock.controls.logRequests.at(-1), /since=\d+/);

  await pane("Logs: web").getByLabel("Search in the text").fill("LINE");
  await pane("Logs: web").getByText("1 line", { exact: true }).waitFor();
  assert.equal(await logLine("first new line").locator("mark").textContent(), "line");
  await page.keyboard.press("Enter");
  await pane("Logs: web").getByText("1 of 1").waitFor();
  assert.equal(await logLine("INFO").count(), 0);
  await pane("Logs: web").getByLabel("Search in the text").fill("");
  await logLine("INFO").waitFor();

  const downloading = page.waitForEvent("download");
  await pane("Logs: web").getByRole("button", { name: "Download" }).click();
  const download = await downloading;
  assert.equal(download.suggestedFilename(), "web.log");
  assert.match(await readFile(await download.path(), "utf8"), /^2026-12-21T09:58:00.000000001Z .*INFO/);
  ignoreErrors("net::ERR");
});

test("the logs of a workload merge its replicas, and follow a redeployment", async () => {
  const replica = (number, id) =>
    container(`shop-cart-${number}`, {
      project: "shop",
      service: "cart",
      id: `${id.repeat(64)};<container>`,
    });
  const card = new URLSearchParams({ node: `containers~${replica(1, "1").id}` });
  await openAs("logs");
  mock.put(replica(1, "1"), replica(2, "2"));
  const tab = await browser.context.newPage();
  await tab.goto(`${url}#/pane/logs?${card}`);
  const lines = tab.getByRole("region", { name: "Logs: shop/cart" }).locator(".line");
  await lines.nth(5).waitFor();
  const texts = (await lines.allTextContents()).map((line) => /tokyo\/shop-cart-\d \| (\w+)/.exec(line)?.[1]);
  assert.deepEqual(texts, ["INFO", "INFO", "GET", "GET", "WARN", "WARN"]);

  await tab.getByRole("button", { name: "All replicas (2)" }).click();
  const own = tab.getByRole("region", { name: "Logs: shop-cart-1" }).locator(".line", { hasText: "INFO" });
  await own.waitFor();
  mock.remove(replica(1, "1").id);
  mock.put(replica(1, "3"));
  await own.nth(1).waitFor();
});

test("many followed logs do not block the other requests of the page", async () => {
  await openAs("lifecycle");
  for (const label of ["client", "web", "api", "redis"]) {
    await select(label);
    await action("Logs", label).click();
    await pane(`Logs: ${label}`).locator(".line", { hasText: "INFO" }).waitFor();
  }
  // A browser opens at most six HTTP connections to a server, for all its tabs together. Logs must not use them up.
  for (const label of ["client", "api", "redis"]) {
    const tab = await browser.context.newPage();
    await tab.goto(
      `${url}#/pane/logs?${new URLSearchParams({ node: `containers~${mock.byName(label).id}` })}`,
    );
    await tab.locator(".line", { hasText: "INFO" }).waitFor();
  }
  await select("web");
  await confirm("Stop");
  await panel("web").getByText("Stopped.").waitFor();
});

test("the newest line stays visible until the user scrolls up, and old lines are removed", async () => {
  await openAs("logs");
  await action("Logs").click();
  const time = (i) => new Date(Date.parse("2026-12-21T10:00:00Z") + i).toISOString();
  await logLine("INFO").waitFor();
  for (let i = 0; i < 10_100; i++) mock.controls.log(`line number ${i}`, 1, time(i));
  await logLine(/line number 10099$/).waitFor();
  await pane("Logs: web").getByText("103 older lines are not shown.").waitFor();
  const scroller = pane("Logs: web").locator(".scroller");
  const isAtEnd = () => scroller.evaluate((e) => e.scrollTop + e.clientHeight >= e.scrollHeight - 2);
  await page.waitForFunction(() => {
    const last = [...document.querySelectorAll(".scroller .line")].at(-1);
    return last.getBoundingClientRect().bottom <= last.closest(".scroller").getBoundingClientRect().bottom;
  });
  await scroller.hover();
  await page.mouse.wheel(0, -2000);
  await pane("Logs: web").locator('[aria-label="Follow new lines"][aria-pressed="false"]').waitFor();
  mock.controls.log("not in view");
  assert.equal(await isAtEnd(), false);
  await pane("Logs: web").getByRole("button", { name: "Follow new lines" }).click();
  await logLine("not in view").waitFor();
  await page.waitForFunction(() => {
    const { scrollTop, clientHeight, scrollHeight } = document.querySelector(".scroller");
    return scrollTop + clientHeight >= scrollHeight - 2;
  });
});

/**
 * Compares the colours of two pictures, pixel by pixel. Returns the largest difference, from 0 to 255. Small differences are normal,
 * because Chromium does not always draw the edges of letters in the same way.
 */
async function difference(...pictures) {
  const blank = await browser.context.newPage();
  const result = await blank.evaluate(
    async (encoded) => {
      const [one, other] = await Promise.all(
        encoded.map(async (picture) => {
          const image = new Image();
          image.src = `data:image/png;base64,${picture}`;
          await image.decode();
          const canvas = new OffscreenCanvas(image.width, image.height).getContext("2d");
          canvas.drawImage(image, 0, 0);
          return canvas.getImageData(0, 0, image.width, image.height).data;
        }),
      );
      if (one.length !== other.length) return 255;
      return one.reduce((most, value, index) => Math.max(most, Math.abs(value - other[index])), 0);
    },
    pictures.map((picture) => picture.toString("base64")),
  );
  await blank.close();
  return result;
}

test("hostile output stays in its pane", async () => {
  await openAs("exec");
  await action("Logs").click();
  await logLine("INFO").waitFor();
  await action("Terminal").click();
  const session = await terminal();
  const outside = async () => ({
    title: await page.title(),
    url: page.url(),
    pictures: [
      await page.locator(".page > header").screenshot({ animations: "disabled" }),
      await panel("web").locator(".title").screenshot({ animations: "disabled" }),
    ],
    popups: browser.context.pages().length,
  });
  const before = await outside();
  const attacks = [
    "<img src=x onerror=document.title='html'><script>document.title='script'</script>",
    "\u001b]0;new title\u0007\u001b]8;;javascript:alert(1)\u0007link\u001b]8;;\u0007",
    "\u001b[2J\u001b[H\u001b[999;999H\u001b[?1049h\u001b]52;c;aGFjaw==\u0007",
    "\u202egnp.exe\u2066 \u0000\u0008\u009b31m \r overwritten",
    `${"Z\u0310\u0311\u0312\u0313".repeat(200)} tall`,
  ];
  for (const text of attacks) {
    mock.controls.log(text);
    session.send(`${text}\r\n`);
  }
  mock.controls.log(`begin ${"x".repeat(10_000_000)}`, 2);
  session.send(`${"y".repeat(10_000_000)}\r\n`);
  mock.controls.log("the end");
  await logLine("the end").waitFor();
  await logLine("<script>").waitFor();
  await logLine("\\u202egnp.exe\\u2066").waitFor();
  await logLine(/9,983,6\d\d more characters/).waitFor();
  await until(() => session.waiting.length === 0, "the terminal has received everything");
  assert.ok(session.openMax <= 131_072, "unprocessed output stays on the host");
  const after = await outside();
  assert.deepEqual({ ...after, pictures: [] }, { ...before, pictures: [] });
  for (const [index, picture] of after.pictures.entries()) {
    assert.ok((await difference(picture, before.pictures[index])) < 32, `picture ${index} has changed`);
  }
});

test("a terminal can be used, resized, copied from and pasted into", async () => {
  await browser.context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await openAs("exec");
  await action("Terminal").click();
  const session = await terminal();
  assert.equal(session.url.searchParams.get("command"), null);
  await page.keyboard.type("echo hi\r");
  await rows(pane("Terminal: web")).getByText("echo hi").waitFor();
  assert.equal(session.typed, "echo hi\r");

  session.send("\u001b[38;2;1;130;60mtrue colour\u001b[0m");
  const colour = await rows(pane("Terminal: web"))
    .getByText("true colour")
    .evaluate((span) => getComputedStyle(span).color);
  assert.equal(colour, "rgb(1, 130, 60)", "the content security policy does not block colours");

  const before = session.size;
  await page.setViewportSize({ width: 900, height: 800 });
  await until(() => session.size !== before, "the program knows the new size");
  await page.setViewportSize({ width: 1280, height: 800 });

  // Another element covers the text of the terminal. So the test clicks at the position of the text, and not on its
  // element.
  const word = await rows(pane("Terminal: web")).locator("> div", { hasText: "$ echo hi" }).boundingBox();
  await page.mouse.dblclick(word.x + 30, word.y + 5);
  await page.keyboard.press("Control+Shift+C");
  await page.waitForFunction(async () => (await navigator.clipboard.readText()) === "echo");
  await page.evaluate(() => navigator.clipboard.writeText("pasted text"));
  await pane("Terminal: web").getByRole("button", { name: "Paste" }).click();
  await until(() => session.typed.endsWith("pasted text"), "the pasted text has arrived");
  await browser.context.clearPermissions();
});

test("a program gets the clicks of the mouse, also in the oldest format", async () => {
  await openAs("exec");
  await action("Terminal").click();
  const session = await terminal();
  session.send("\u001b[?1000hclick here");
  await rows(pane("Terminal: web")).getByText("click here").waitFor();
  const line = await rows(pane("Terminal: web")).locator("> div", { hasText: "click here" }).boundingBox();
  await page.mouse.click(line.x + 30, line.y + 5);
  await until(() => session.typed.startsWith("\u001b[M "), "the program knows of the click");
});

test("a terminal that opens slowly works, although the page has asked for the reason", async () => {
  await openAs("exec");
  mock.controls.beforeSocket = page.waitForEvent("console", (line) => line.text().includes("426"));
  await action("Terminal").click();
  await terminal();
});

test("a terminal says why it has ended, and what was lost", async () => {
  await openAs("exec");
  await panel("web").getByRole("button", { name: "Choose a shell or a command" }).click();
  await panel("web").getByRole("textbox", { name: "Command" }).fill("sh -c 'exit 3'");
  await page.keyboard.press("Enter");
  const session = await terminal();
  assert.deepEqual(session.url.searchParams.getAll("command"), ["sh", "-c", "exit 3"]);
  await page.keyboard.type("exit 3\r");
  await pane("Terminal: web").getByText("The program has ended with exit code 3.").waitFor();
  await pane("Terminal: web").getByRole("button", { name: "Open a new terminal" }).click();
  await rows(pane("Terminal: web")).getByText("New terminal. The programs above have ended.").waitFor();
  await until(() => mock.controls.terminals.size === 1, "there is a new session");
  [...mock.controls.terminals][0].ws.terminate();
  await pane("Terminal: web")
    .getByText("The connection was interrupted. The host has ended all programs")
    .waitFor();
  mock.controls.limit = "logs";
  await pane("Terminal: web").getByRole("button", { name: "Open a new terminal" }).click();
  await pane("Terminal: web").getByText("Tokyo limits everybody to the role logs").waitFor();
  ignoreErrors("403");
});

test("the main process of a container gets what the user types, with and without a terminal", async () => {
  await openAs("exec");
  for (const end of ["\r", "\n"]) {
    if (end === "\n") mock.controls.withoutTerminal.add("web");
    await action("Attach").click();
    const session = await terminal(pane("Attached: web"));
    await page.keyboard.type("lx");
    await page.keyboard.press("Backspace");
    await page.keyboard.type("s\r");
    await until(() => session.typed.endsWith(end), "the line has arrived");
    assert.equal(session.typed, end === "\r" ? "lx\x7fs\r" : "ls\n");
    await pane("Attached: web").getByRole("button", { name: "Close" }).click();
    await until(() => mock.controls.terminals.size === 0, "the session has ended");
  }
});

test("people can choose a shell, and the default is that of the container's user", async () => {
  await openAs("exec");
  for (const [name, want] of [
    ["Default shell", []],
    ["zsh", ["zsh"]],
  ]) {
    await panel("web").getByRole("button", { name: "Choose a shell or a command" }).click();
    await panel("web").getByRole("button", { name }).click();
    const { url: opened } = await terminal();
    assert.deepEqual(opened.searchParams.getAll("command"), want);
    await pane("Terminal: web").getByRole("button", { name: "Close" }).click();
    await until(() => mock.controls.terminals.size === 0, "the session has ended");
  }
});

test("closing a terminal ends its session, and so does a logout", async () => {
  await openAs("exec");
  await action("Terminal").click();
  await terminal();
  await page.keyboard.press("Control+F6");
  await page.waitForFunction(() => document.activeElement?.getAttribute("aria-label") === "Copy");
  await pane("Terminal: web").getByRole("button", { name: "Close" }).click();
  await until(() => mock.controls.terminals.size === 0, "the session has ended");
  assert.equal(await page.getByRole("region", { name: "Logs and terminals" }).count(), 0);
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), "Terminal");

  await action("Terminal").click();
  await terminal();
  await menuButton(page, "Logged in").click();
  await account().getByRole("button", { name: "Log out" }).click();
  await until(() => mock.controls.terminals.size === 0, "the session has ended");
});

test("logs can be used with the keyboard", async () => {
  await openAs("logs");
  await action("Logs").focus();
  await page.keyboard.press("Enter");
  await logLine("INFO").waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("health");
  await pane("Logs: web").getByText("1 line", { exact: true }).waitFor();
  await page.keyboard.press("Escape");
  await pane("Logs: web").getByText("1 line", { exact: true }).waitFor({ state: "detached" });
  await pane("Logs: web").locator(".scroller").focus();
  await page.keyboard.press("Escape");
  await pane("Logs: web").waitFor({ state: "detached" });
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), "Logs");
  await panel("web").waitFor();
});

test("a terminal moves to its own window with its session", async () => {
  await openAs("exec");
  await action("Terminal").click();
  const session = await terminal();
  await page.keyboard.type("before\r");
  await rows(pane("Terminal: web")).getByText("before").waitFor();
  const opening = page.waitForEvent("popup");
  await pane("Terminal: web").getByRole("button", { name: "Move to its own window" }).click();
  const popup = await opening;
  watch(popup);
  await rows(popup).getByText("before").waitFor();
  await pane("Terminal: web").waitFor({ state: "detached" });
  assert.equal(await popup.title(), "Terminal: web");
  await popup.locator(".xterm-helper-textarea").focus();
  await popup.keyboard.type("after\r");
  await rows(popup).getByText("after").waitFor();
  assert.equal(session.typed, "before\rafter\r");
  assert.equal(mock.controls.terminals.size, 1);
  await popup.close({ runBeforeUnload: true });
  await until(() => mock.controls.terminals.size === 0, "the session ends with its window");
});

test("logs move to their own window", async () => {
  await openAs("logs");
  await action("Logs").click();
  await logLine("INFO").waitFor();
  const opening = page.waitForEvent("popup");
  await pane("Logs: web").getByRole("button", { name: "Move to its own window" }).click();
  const popup = await opening;
  watch(popup);
  await popup.locator(".line", { hasText: "INFO" }).waitFor();
  await pane("Logs: web").waitFor({ state: "detached" });
  await popup.reload();
  await popup.locator(".line", { hasText: "INFO" }).waitFor();
});

test("a window that a link has opened connects its terminal only after a click", async () => {
  mock.controls.limit = "host";
  await open("#token=host");
  const cases = [
    ["exec", `containers~${mock.byName("web").id}`, "Open a terminal"],
    ["shell", `hosts~${hostNode("tokyo").id}`, "Open a shell"],
  ];
  for (const [name, node, button] of cases) {
    // The terminal must not connect at once, even if the link claims that a pane was moved to this window.
    for (const moved of [{}, { moved: "1" }]) {
      await page.goto("about:blank");
      await page.goto(`${url}#/pane/${name}?${new URLSearchParams({ node, ...moved })}`);
      await page.getByRole("button", { name: button }).waitFor();
      assert.equal(mock.controls.openedTerminals, 0);
    }
  }
  await page.getByRole("button", { name: "Open a shell" }).click();
  await terminal(page);
});

test("several panes share the width, and their borders can be moved", async () => {
  await openAs("exec");
  for (const name of ["Logs", "Inspect"]) await action(name).click();
  await pane("Inspect: web").getByText('"DB_PASSWORD=***"').waitFor();
  await pane("Inspect: web").getByText('"<b>bold</b>"').waitFor();
  const width = async () => (await pane("Logs: web").boundingBox()).width;
  const before = await width();
  await page.getByRole("separator", { name: "Width of the panes beside this border" }).focus();
  await page.keyboard.press("ArrowRight");
  assert.ok((await width()) > before);
  const border = await page
    .getByRole("separator", { name: "Height of the logs and terminals" })
    .boundingBox();
  const { height } = await pane("Logs: web").boundingBox();
  await page.mouse.move(300, border.y);
  await page.mouse.down();
  await page.mouse.move(300, border.y - 60);
  await page.mouse.up();
  assert.equal((await pane("Logs: web").boundingBox()).height, height + 60);
  await action("Terminal").click();
  await terminal();
  await assertAccessible();
  await chooseInMenu(page, "Switch to the dark theme");
  await assertAccessible();
  await chooseInMenu(page, "Switch to the light theme");
});

test("a host has a shell, if its peer allows that", async () => {
  mock.controls.limit = "host";
  await open("#token=host");
  await page.goto(`${url}#/hosts?${new URLSearchParams({ node: `hosts~${hostNode("tokyo").id}` })}`);
  await action("Terminal", "tokyo").click();
  await terminal(pane("Host shell: tokyo"));
});
