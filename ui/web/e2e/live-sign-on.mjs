/**
 * Checks single sign-on with real peers and a real provider, for scope/tests/e2e/single_sign_on.rs:
 *
 *   node e2e/live-sign-on.mjs mesh ISSUER DIRECTORY PAGE
 *   node e2e/live-sign-on.mjs service ISSUER DIRECTORY URL
 *
 * The script runs the provider, with the certificate and the key in $TLS_CERT and $TLS_KEY. Screenshots go to DIRECTORY.
 * The exit code is 0 if the pages show what is expected.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { menuButton } from "./bars.mjs";
import { openBrowser } from "./browser.mjs";
import { fillForms, signIn, startProvider } from "./identity-provider.mjs";

const [check, issuer, directory, url] = process.argv.slice(2);
const { TLS_CERT: cert, TLS_KEY: key } = process.env;
const provider = await startProvider(issuer, { cert, key }, check === "mesh" ? url : `${url}/signed-in`);
/** With this, the attribute SameSite of the provider's cookie decides whether a frame can renew a session. */
const THIRD_PARTY_COOKIES = { profile: { cookie_controls_mode: 0 } };
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true }, [], THIRD_PARTY_COOKIES);
// The pages of the provider want a font from the Internet.
await page.context().route(/fonts\.googleapis/, (route) => route.abort());

const screenshot = (name) => page.screenshot({ path: join(directory, `sign-on-${name}.png`) });
const node = (label) => page.locator(`[aria-label="On the map"] [data-label="${label}"]`);
const alert = (text) => page.getByRole("alert").filter({ hasText: text }).first().waitFor();

/** The token in the last request of the page. */
let token = "";
page.on("request", (request) => (token = request.headers()["x-scope-token"] ?? token));

async function ask(path, withToken = token) {
  const response = await page.request.get(new URL(path, url).href, {
    headers: { "x-scope-token": withToken },
  });
  return { status: response.status(), body: await response.json() };
}

async function logOut() {
  await page.reload();
  await menuButton(page, "Logged in").click();
  await page.getByText("alice@example.org").waitFor();
  await page.getByRole("button", { name: "Log out" }).click();
  await page.reload();
}

/** Moves the clock of the page past the time of the next renewal. */
function skipAnHour() {
  return page.evaluate(() => {
    const { now } = Date;
    Date.now = () => now() + 3_600_000;
  });
}

/** Waits until `cause` has led to a renewal, and the page uses the new token. Returns its status. */
async function renewedBy(cause) {
  const earlier = token;
  const isNew = (response) =>
    response.url().endsWith("api/login") && response.request().headers()["x-scope-token"] !== earlier;
  const [response] = await Promise.all([page.waitForResponse(isNew), cause()]);
  assert.equal(response.status(), 200);
  return response.json();
}

/** The provider is on another site, so its cookie is missing in a frame. Returns the window. */
async function staySignedIn() {
  const button = page.getByRole("button", { name: "Stay signed in" });
  await skipAnHour();
  return (await Promise.all([page.waitForEvent("popup"), button.click()]))[0];
}

/** Calls `meanwhile` while the shell is open. */
async function useShellOnBeta(meanwhile) {
  await node("beta").getByRole("button").first().focus();
  await page.keyboard.press("Enter");
  await page
    .getByRole("complementary", { name: "Details of beta" })
    .getByRole("button", { name: "Terminal", exact: true })
    .first()
    .click();
  const line = (text) => page.locator(".xterm-rows > div", { hasText: text }).first().waitFor();
  await line("#");
  await meanwhile?.();
  await page.locator(".xterm-helper-textarea").focus();
  await page.keyboard.type("echo $(hostname)-$((6 * 7))\r");
  await line("beta-42");
  await screenshot("shell");
  await page.keyboard.type("exit\r");
}

/** The hosts are alpha with the page, beta, and one host for each kind of refusal. */
async function mesh() {
  await page.goto(`${url}#/hosts`);
  await signIn(page, "mallory");
  await alert("has no role on this host");
  await screenshot("refused");

  await signIn(page, "alice");
  await useShellOnBeta();
  const ids = Object.fromEntries((await ask("api/peers")).body.peers.map(({ host, id }) => [host, id]));
  const tokensOf = (host) => ask(`api/hosts/${ids[host]}/logins`);
  assert.equal((await tokensOf("beta")).status, 200);
  for (const [host, reason] of [
    ["other-issuer", /cannot reach the identity provider|does not accept this sign-in/],
    ["other-client", /does not accept this sign-in/],
    ["other-group", /alice@example.org has no role/],
  ]) {
    assert.match((await tokensOf(host)).body.error, reason);
  }
  const [idToken, session] = token.split("~");
  const unsigned = `${Buffer.from('{"alg":"none"}').toString("base64url")}.${idToken.split(".")[1]}.`;
  for (const forged of [idToken, `${unsigned}~${session}`])
    assert.equal((await ask("api/peers", forged)).status, 401);

  await logOut();
  provider.restart();
  await page.goto(`${url}#/hosts`);
  await signIn(page, "alice");
  await useShellOnBeta();
  assert.equal((await ask("api/peers", `${idToken}~${session}`)).status, 401, "the old key is gone");

  await logOut();
  provider.restart(50);
  await page.goto(`${url}#/hosts`);
  await signIn(page, "alice");
  await useShellOnBeta(async () => {
    const [first, { id }] = [token, (await ask("api/login")).body];
    assert.equal((await renewedBy(staySignedIn)).id, id, "a revocation covers the whole session");
    while ((await ask("api/login", first)).status === 200) await page.waitForResponse(/\/api/);
  });
  await renewedBy(skipAnHour);
  await page.waitForResponse(/api\/problems/);
  await page.context().clearCookies();
  await fillForms(await staySignedIn(), "carol");
  await alert("not the account of the current session");
  await screenshot("renewal");

  await logOut();
  provider.restart(3);
  await signIn(page, "alice");
  await alert("sign-in has expired");
  provider.stop();
  await page.getByRole("button", { name: "Sign in with single sign-on" }).click();
  await alert("identity provider is not available");
}

/** The tenant acme has the host alpha and the member carol. The tenant other has the member group:ops. */
async function service() {
  await page.goto(`${url}/t/acme/#/hosts`);
  for (const stranger of ["mallory", "alice"]) {
    await signIn(page, stranger);
    await alert(new RegExp(`${stranger}.* is not a member of this tenant`));
  }
  provider.restart(600, "none");
  await signIn(page, "carol");
  await node("alpha").waitFor({ state: "attached" });
  // A renewal in the second of the sign-in would return the same token.
  while ((await ask("/t/acme/api/login")).body.expiresIn > 597) await page.waitForResponse(/api\/problems/);
  await renewedBy(skipAnHour);
  assert.equal((await ask("/t/other/api/peers")).status, 401);
  await page.goto(`${url}/t/acme/#/hosts?problem=all`);
  await page.getByText("No problem has ended yet.").waitFor();
  await screenshot("member");
  console.log("the member sees the map");
  await alert("this member was removed");
}

try {
  await { mesh, service }[check]();
} catch (error) {
  console.error(`the page says: ${await page.locator("body").innerText()}`);
  throw error;
} finally {
  provider.stop();
  await close();
}
