/** A real OpenID Connect provider for tests. Everybody can sign in with any password. */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:https";
import Provider from "oidc-provider";

/** The groups by login name. The address of `mallory` is that of `carol`, but it is not verified. */
const GROUPS = { alice: ["ops"] };

function account(_, name) {
  const email = `${name === "mallory" ? "carol" : name}@example.org`;
  const claims = { sub: name, email, email_verified: name !== "mallory", groups: GROUPS[name] ?? [] };
  return { accountId: name, claims: () => claims };
}

/** The request handler of a provider with a new signing key, and the public client `scope`. */
export function createProvider(issuer, redirect, idTokenSeconds = () => 3600, sameSite = "lax") {
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
  return new Provider(issuer, {
    clients: [{ client_id: "scope", token_endpoint_auth_method: "none", redirect_uris: [redirect] }],
    claims: { email: ["email", "email_verified"], groups: ["groups"], profile: ["name"] },
    conformIdTokenClaims: false,
    cookies: { keys: [randomUUID()], long: { sameSite } },
    findAccount: account,
    jwks: { keys: [{ ...key, kid: randomUUID() }] },
    ttl: { IdToken: idTokenSeconds },
  }).callback();
}

/** Starts a provider. `tls` has its certificate and key. */
export async function startProvider(issuer, tls, redirect) {
  let respond;
  /** Replaces the signing key, and ends all sessions at the provider. The next ID token lasts for this number of seconds. */
  function restart(firstSeconds, sameSite) {
    const durations = [firstSeconds];
    respond = createProvider(issuer, redirect, () => durations.pop() ?? 3600, sameSite);
  }
  restart();
  const server = createServer(tls, (request, response) => respond(request, response));
  await once(server.listen(Number(new URL(issuer).port), new URL(issuer).hostname), "listening");
  return { restart, stop: () => server.close().closeAllConnections() };
}

/** Signs in on a page that offers single sign-on. */
export async function signIn(page, name) {
  await page.context().clearCookies();
  await page.getByRole("button", { name: "Sign in with single sign-on" }).click();
  await fillForms(page, name);
}

/** Logs in at the provider, and gives the consent. */
export async function fillForms(page, name) {
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
}
