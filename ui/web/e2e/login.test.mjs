/** Tests of login links and tokens, and of signals to processes, with a real peer that observes this machine. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { chooseInMenu, menuButton } from "./bars.mjs";
import { editJson } from "./demo-fixture.mjs";
import { runProgram, startHost } from "./demo.mjs";
import {
  afterTest,
  assertAccessible,
  clearStorage,
  ignoreErrors,
  node,
  page,
  panel,
  select,
} from "./fixture.mjs";

/** With a secret, the map needs a token. */
const CLOSED = `--secret=${await runProgram(["secret", "new"])}`;

let peer;

async function start(...flags) {
  peer = await startHost("--local", "--http-addr=127.0.0.1:0", "--allow-host=other-machine.test", ...flags);
  afterTest(peer.stop);
  await clearStorage(peer.url);
}

const account = () => page.getByRole("region", { name: "Login" });
const loginLink = async (role) => peer.url + /#login=\S+/.exec(await peer.run("login", "--role", role))[0];
const token = (role) => peer.run("login", "--token", "--role", role);
const revokeAll = () => peer.run("login", "revoke", "--all");

test("a login link is exchanged once, disappears from the URL, and survives a reload until the logout", async () => {
  await start();
  const link = await loginLink("exec");
  await page.goto(link);
  await menuButton(page, "Logged in").click();
  assert.doesNotMatch(page.url(), /login/);
  await account().getByText("may open terminals in containers").waitFor();
  const [id] = /\b[0-9a-f]{16}\b/.exec(await peer.run("login", "list"));
  await account().getByText(id).waitFor();
  await page.reload();
  await menuButton(page, "Logged in").click();
  await account().getByRole("button", { name: "Log out" }).click();
  await account().getByRole("heading", { name: "Not logged in" }).waitFor();
  await account().getByLabel("Login link").fill(link);
  await account().getByRole("button", { name: "Log in" }).click();
  await account().getByText("This login link was used before").waitFor();
  ignoreErrors("status of 401");
});

test("a read-only link shows the same view to another browser, until the token of its author is revoked", async () => {
  await start(CLOSED);
  await page.goto(await loginLink("exec"));
  await menuButton(page, "Logged in").waitFor();
  await page.goto(`${peer.url}#/hosts?view=table`);
  await chooseInMenu(page, "Share");
  await page.getByRole("button", { name: "Show link and QR code" }).click();
  await page.getByRole("img", { name: "QR code" }).waitFor();
  await assertAccessible();
  const link = await page.getByRole("textbox", { name: "Read-only link" }).inputValue();
  const [id] = /\b[0-9a-f]{16}\b/.exec(await peer.run("login", "list"));

  await page.goto("about:blank");
  await clearStorage(peer.url);
  await page.goto(link);
  await page.getByRole("row", { name: "tokyo" }).waitFor();
  await menuButton(page, "Logged in").click();
  await account().getByText("may see the map").waitFor();
  await peer.run("login", "revoke", id);
  await page.reload();
  await page.getByText("was revoked").first().waitFor();
  await page.goto("about:blank");
  ignoreErrors("401");
  ignoreErrors("HTTP Authentication failed");
});

test("a login link replaces a token that has ended, and opens no menu", async () => {
  await start();
  await page.goto(await loginLink("logs"));
  await menuButton(page, "Logged in").waitFor();
  await page.goto("about:blank");
  await revokeAll();
  await page.goto(await loginLink("exec"));
  await menuButton(page, "Logged in").waitFor();
  await page.getByText("Live", { exact: true }).waitFor();
  assert.equal(await account().isVisible(), false);
  ignoreErrors("401");
});

test("a login link also works in a tab that already shows the map", async () => {
  await start();
  await page.goto(`${peer.url}#/hosts`);
  await select("tokyo");
  const before = page.url();
  await page.goto(await loginLink("exec"));
  await menuButton(page, "Logged in").waitFor();
  await panel("tokyo").waitFor();
  assert.equal(page.url(), before);
});

test("the token of a page at the root keeps its name in the storage", async () => {
  await start();
  await page.goto(peer.url);
  await page.evaluate((text) => localStorage.setItem("scope.token", text), await token("exec"));
  await page.reload();
  await menuButton(page, "Logged in").waitFor();
});

test("a closed mesh shows its map after a login, and hides it when the token is revoked", async () => {
  await start(CLOSED);
  await page.goto(`${peer.url}#/hosts`);
  await page.getByRole("heading", { name: "Log in to see this map" }).waitFor();
  await assertAccessible();
  await page.getByLabel("Login link").fill(`${peer.url}#token=${await token("view")}`);
  await page.getByRole("button", { name: "Log in" }).click();
  await node("tokyo").waitFor({ state: "attached" });
  await page.getByText("Live", { exact: true }).waitFor();
  await page.goto("about:blank");
  await revokeAll();
  await page.goto(peer.url);
  await page.getByText("This token was revoked").waitFor();
  assert.equal(await page.locator("canvas").count(), 0);
  ignoreErrors("status of 401");
  ignoreErrors("HTTP Authentication failed");
});

test("over plain HTTP from another machine, a token is not sent, and the page offers HTTPS", async () => {
  await start();
  const link = await loginLink("exec");
  const other = new URL(link);
  other.hostname = "other-machine.test";
  // The peer believes this header, because the request comes from its own machine.
  await page.setExtraHTTPHeaders({ "X-Forwarded-For": "192.168.0.7" });
  await page.goto(other.href);
  await account().getByText("The login link was not used").waitFor();
  const offer = account().getByRole("link");
  assert.equal(await offer.textContent(), `https://${other.host}/`);
  assert.equal(await offer.getAttribute("href"), `https://${other.host}/${other.hash}`);

  // The code is still valid.
  await page.setExtraHTTPHeaders({});
  await page.goto(link);
  await menuButton(page, "Logged in").waitFor();
});

test("a kiosk shows no map after its token has ended, and says why", async () => {
  await start(CLOSED);
  await page.goto(`${peer.url}#/hosts?screen=kiosk&token=${await token("view")}`);
  await node("tokyo").waitFor({ state: "attached" });
  await revokeAll();
  // The page repeats its requests at once when it becomes visible.
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await page.getByRole("alert").getByText("This token was revoked").waitFor();
  assert.equal(await page.locator("canvas").count(), 0);
  await assertAccessible();
  ignoreErrors("401");
  ignoreErrors("HTTP Authentication failed");
});

test("a signal reaches the process that the page shows, and no newer one with its number", async () => {
  const child = spawn("sh", ["-c", 'trap "echo HUP" HUP; while :; do sleep 0.1; done']);
  afterTest(() => child.kill());
  const output = once(child.stdout, "data");
  await start("--controls=host");
  const { id } = await (await fetch(`${peer.url}api`)).json();
  const link = await loginLink("host");
  await page.goto(
    link.replace("#", `#/hosts?${new URLSearchParams({ node: `processes~${id};${child.pid}` })}&`),
  );
  const sendHangUp = async () => {
    await panel("sh").getByRole("button", { name: "Send a signal" }).click();
    await panel("sh").getByLabel("Signal").selectOption("HUP");
    await panel("sh").getByRole("button", { name: "Send", exact: true }).click();
  };
  await sendHangUp();
  await panel("sh").getByText("The signal was sent.").waitFor();
  assert.equal(String(await output), "HUP\n");

  // Now the page shows an earlier process with the same number.
  await editJson("**/processes/*/actions", ([signal]) => (signal.started -= 1));
  await page.reload();
  await sendHangUp();
  await panel("sh")
    .getByText(`Send a signal failed: process ${child.pid} has ended, and another process has its number`)
    .waitFor();
  ignoreErrors("status of 404");
});
