/** Tests of the page of a real hosted service in Chromium. The tenant `acme` has one host, and `globex` has none. */
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { menuButton } from "./bars.mjs";
import { STEP_MS } from "./browser.mjs";
import { startHost, startProgram } from "./demo.mjs";
import { assertAccessible, clearStorage, node, page, panel, select } from "./fixture.mjs";

let service;
let host;
/** The token of each tenant's invitation. */
const invitations = {};
/** The paths of all requests of the page, each with its token. */
let requests;

before(async () => {
  service = await startProgram("serve", "--http-addr=127.0.0.1:0");
  for (const tenant of ["acme", "globex"]) {
    await service.run("tenant", "add", tenant);
    invitations[tenant] = await service.run("tenant", "invite", tenant, "--token");
  }
  const hostToken = await service.run("tenant", "token", "acme");
  // A running service learns of a change within about a second.
  const headers = { "X-Scope-Token": invitations.globex };
  const signal = AbortSignal.timeout(STEP_MS);
  while (!(await fetch(`${address("globex")}api`, { headers, signal })).ok) await setTimeout(100);
  host = await startHost(`--service-token=${hostToken}`);
});

after(async () => {
  await host?.stop();
  await service?.stop();
});

beforeEach(async () => {
  await clearStorage(service.url);
  requests = [];
  const record = (url, token) => requests.push({ path: new URL(url).pathname, token });
  page.on("request", (request) => record(request.url(), request.headers()["x-scope-token"]));
  page.on("websocket", (socket) => record(socket.url()));
});

const address = (tenant) => new URL(`/t/${tenant}/`, service.url).href;
const openInvited = (tenant, hash = "#") =>
  page.goto(`${address(tenant)}${hash}token=${invitations[tenant]}`);
const shutOut = () => page.getByRole("heading", { name: "You need an invitation to see this map" });
const noHost = () => page.getByRole("heading", { name: "No host is connected" });

test("one browser keeps the invitations of two tenants, and sends each only to its tenant", async () => {
  await openInvited("acme");
  await menuButton(page, "Logged in").waitFor();
  await openInvited("globex");
  await noHost().waitFor();
  await page.goto(`${address("acme")}#/hosts`);
  await node("tokyo").waitFor({ state: "attached" });
  await menuButton(page, "Logged in").click();
  await page.getByRole("button", { name: "Log out" }).click();
  await shutOut().waitFor();
  await page.goto(address("globex"));
  await noHost().waitFor();
  for (const [tenant, invitation] of Object.entries(invitations)) {
    const sent = requests.filter(({ path, token }) => token && path.startsWith(`/t/${tenant}/`));
    assert.deepEqual(new Set(sent.map(({ token }) => token)), new Set([invitation]));
  }
});

test("the page of a tenant offers no controls, and requests nothing outside of its path", async () => {
  await openInvited("acme", "#/hosts?");
  await select("tokyo");
  await panel("tokyo").getByText("Kernel version").waitFor();
  await page.getByRole("contentinfo").getByRole("button", { name: "1 host" }).click();
  await page.locator("[data-peer=tokyo]").waitFor();
  await menuButton(page, "Logged in").click();
  await page.getByText("Invitation ID").waitFor();
  await page.getByText("This service only shows the map.").waitFor();
  await page.getByRole("button", { name: "Help and shortcuts" }).click();
  const help = page.getByRole("dialog").filter({ hasText: "Help and shortcuts" });
  await help.waitFor();
  // The details list the processes of this machine, and one of them can be a terminal.
  assert.doesNotMatch(await help.textContent(), /terminal/i);
  assert.equal(await page.getByRole("button", { name: /^(Terminal|Logs|Stop|Restart)$/ }).count(), 0);
  assert.deepEqual(
    requests.filter(({ path }) => !path.startsWith("/t/acme/") || path.includes("/api/hosts/")),
    [],
  );
});

test("the token screen asks for an invitation, also without encryption", async () => {
  // The service believes this header, because the request comes from its own machine.
  await page.setExtraHTTPHeaders({ "X-Forwarded-For": "192.168.0.7" });
  // The page asks for the map before it knows that it has no token. The browser would report each refusal as an error.
  await page.route("**/api**", (route) =>
    route.request().url().endsWith("/login") ? route.continue() : route.abort(),
  );
  await page.routeWebSocket(/./, (socket) => socket.close());
  await page.goto(address("acme").replace("127.0.0.1", "other-machine.test"));
  await shutOut().waitFor();
  await page.getByLabel("Invitation link").waitFor();
  assert.doesNotMatch(await page.getByRole("main").innerText(), /scope login|encrypted/);
  await assertAccessible();
});

test("a tenant without hosts shows the command that connects one", async () => {
  await openInvited("globex");
  await noHost().waitFor();
  await page.getByText("sudo scope launch --service-token=…").waitFor();
  await page.getByRole("button", { name: "0 hosts" }).click();
  await page.getByText("No host is connected to the service.").waitFor();
  await assertAccessible();
});
