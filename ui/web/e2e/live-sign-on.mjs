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
import { signIn, startProvider } from "./identity-provider.mjs";

const [check, issuer, directory, url] = process.argv.slice(2);
const { TLS_CERT: cert, TLS_KEY: key } = process.env;
const provider = await startProvider(issuer, { cert, key }, check === "mesh" ? url : `${url}/signed-in`);
const { page, close } = await openBrowser({ ignoreHTTPSErrors: true });
// The pages of the provider want a font from the Internet.
await page.route(/fonts\.googleapis/, (route) => route.abort());

const screenshot = (name) => page.screenshot({ path: join(directory, `sign-on-${name}.png`) });
const node = (label) => page.locator(`[aria-label="Nodes"] [data-label="${label}"]`);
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

async function useShellOnBeta() {
  await node("beta").getByRole("button").first().focus();
  await page.keyboard.press("Enter");
  await page
    .getByRole("complementary", { name: "Details of beta" })
    .getByRole("button", { name: "Terminal", exact: true })
    .first()
    .click();
  const line = (text) => page.locator(".xterm-rows > div", { hasText: text }).first().waitFor();
  await line("#");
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
  await signIn(page, "carol");
  await node("alpha").waitFor({ state: "attached" });
  assert.equal((await ask("/t/other/api/peers")).status, 401);
  await page.getByRole("button", { name: "Past problems" }).click();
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
