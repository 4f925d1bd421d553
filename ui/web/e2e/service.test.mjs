/** Tests of the page of a service in Chromium. Each tenant is a mock peer, and all tenants share one origin. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, beforeEach, test } from "node:test";
import { menuButton } from "./bars.mjs";
import { assertAccessible, page, panel, select } from "./fixture.mjs";
import { mock, open, url } from "./mock-fixture.mjs";
import { MockPeer } from "./mock.mjs";

let acme;
let globex;
let origin;
/** The paths of all requests to the service, each with its token. */
let requests;
/** The servers of all tests. They end after the last test, because a failed check of the fixture would skip an `afterEach`. */
const services = [];

beforeEach(async () => {
  const tenants = ["acme", "globex"].map((name) => new MockPeer({ prefix: `/t/${name}/` }));
  for (const tenant of tenants) {
    Object.assign(tenant.controls, { isHosted: true, isClosed: true });
    await tenant.listen();
  }
  [acme, globex] = tenants;
  requests = [];
  const front = createServer();
  services.push({ front, tenants });
  for (const event of ["request", "upgrade"])
    front.on(event, (request, ...rest) => {
      requests.push({ path: request.url, token: request.headers["x-scope-token"] });
      const owner = tenants.find(({ prefix }) => request.url.startsWith(prefix)) ?? mock;
      owner.server.emit(event, request, ...rest);
    });
  await once(front.listen(0, "127.0.0.1"), "listening");
  origin = `http://127.0.0.1:${front.address().port}`;
});

after(async () => {
  for (const { front, tenants } of services) {
    for (const tenant of tenants) await tenant.stop();
    front.closeAllConnections();
    front.close();
  }
});

const address = (tenant) => origin + tenant.prefix;
const invitation = (tenant) => `#token=${tenant.controls.createToken("view")}`;
const shutOut = () => page.getByRole("heading", { name: "You need an invitation to see this map" });

/** Loads the page of a tenant without a login link, and waits until it says that it has no token. */
async function openUninvited(at) {
  // The page asks for the map before it knows that it has no token. The browser would report each refusal as an error.
  await page.route("**/api**", (route) =>
    route.request().url().endsWith("/login") ? route.continue() : route.abort(),
  );
  await page.routeWebSocket(/./, (socket) => socket.close());
  await page.goto(at);
  await shutOut().waitFor();
}

test("one browser keeps the invitations of two tenants, and sends each only to its tenant", async () => {
  globex.controls.createToken("view"); // makes the next token differ from that of acme
  await open(invitation(acme), address(acme));
  await open(invitation(globex), address(globex));
  await open("", address(acme));
  await menuButton(page, "Logged in").click();
  await page.getByRole("button", { name: "Log out" }).click();
  await shutOut().waitFor();
  await open("", address(globex));
  for (const tenant of [acme, globex]) {
    const sent = requests.filter(({ path, token }) => token && path.startsWith(tenant.prefix));
    assert.deepEqual(
      new Set(sent.map(({ token }) => token)),
      new Set([[...tenant.controls.tokens.keys()].at(-1)]),
    );
  }
});

test("the token of a page at the root keeps its name in the storage", async () => {
  await open();
  await page.evaluate(
    (token) => localStorage.setItem("scope.token", token),
    mock.controls.createToken("exec"),
  );
  await page.goto("about:blank");
  await open("", url);
  await menuButton(page, "Logged in").waitFor();
});

test("the page of a tenant offers no controls, and requests nothing outside of its path", async () => {
  await open(invitation(acme), address(acme));
  await select("web");
  await panel("web").getByText("Running for").waitFor();
  await page.getByRole("button", { name: "1 host" }).click();
  await page.locator("[data-peer=tokyo]").waitFor();
  await menuButton(page, "Logged in").click();
  await page.getByText("Invitation ID").waitFor();
  await page.getByText("This service only shows the map.").waitFor();
  await page.getByRole("button", { name: "Help and shortcuts" }).click();
  await page.getByRole("dialog").getByText("Help and shortcuts").first().waitFor();
  assert.equal(await page.getByText(/terminal/i).count(), 0);
  assert.equal(await page.getByRole("button", { name: /^(Logs|Stop|Restart)$/ }).count(), 0);
  const paths = requests.map(({ path }) => path);
  assert.deepEqual(
    paths.filter((path) => !path.startsWith(acme.prefix) || path.includes("/api/hosts/")),
    [],
  );
});

test("the token screen asks for an invitation, also without encryption", async () => {
  acme.controls.isEncrypted = false;
  await openUninvited(address(acme).replace("127.0.0.1", "other-machine.test"));
  await page.getByLabel("Invitation link").waitFor();
  assert.doesNotMatch(await page.getByRole("main").innerText(), /scope login|encrypted/);
  await assertAccessible();
});

test("a tenant without hosts shows the command that connects one", async () => {
  acme.view = () => [];
  acme.peers = [];
  await page.goto(address(acme) + invitation(acme));
  await page.getByRole("heading", { name: "No host is connected" }).waitFor();
  await page.getByText("sudo scope launch --service-token=…").waitFor();
  await page.getByRole("button", { name: "0 hosts" }).click();
  await page.getByText("No host is connected to the service.").waitFor();
  await assertAccessible();
});
