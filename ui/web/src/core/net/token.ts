/**
 * The token of this browser. It is stored in `localStorage`, and not in a cookie: browsers send cookies to all ports of a
 * host, so web servers in containers of this host would get the token.
 *
 * A wall screen or frame can have its own token, which stays in its address. So it needs no storage, and has no effect on other tabs.
 */
import { roleOfToken, parseLoginLink } from "./login";
import { parseHash, screenOf } from "../model/url";
import { recall, remember, storageKey } from "../browser/storage";

const ENTRY = "token";

/**
 * The name of the WebSocket protocol that carries the token begins with this text. The token follows. Kubernetes uses
 * the same method.
 */
const BEARER = "base64url.bearer.authorization.scope.";

/** Whether another page shows this one in a frame. That page could trick the user into clicks. */
export const isFramed = window.self !== window.top;

/** The token of this wall screen or frame. Empty if it has none. */
export const screenToken = screenTokenIn(location.hash);

/** A frame never uses the token of the browser, which may allow controls. */
const usesStorage = !isFramed && screenToken === "";

let token = usesStorage ? recall(ENTRY) : screenToken;
const listeners = new Set<() => void>();

// Other tabs of this browser log in and out too.
window.addEventListener("storage", (event) => {
  if (!usesStorage || (event.key !== storageKey(ENTRY) && event.key !== null)) return;
  token = recall(ENTRY);
  for (const listener of listeners) listener();
});

/** The token in the hash of a wall screen or frame. Empty unless its role is `view`, because everybody at a screen can read its address. */
export function screenTokenIn(hash: string): string {
  const link = isFramed || screenOf(parseHash(hash)) !== "" ? parseLoginLink(hash) : null;
  return link && "token" in link && roleOfToken(link.token) === "view" ? link.token : "";
}

/** Empty without a token. */
export function currentToken(): string {
  return token;
}

/** Stores a token. An empty text removes it. */
export function setToken(next: string): void {
  token = next;
  if (usesStorage) remember(ENTRY, next);
}

/** Calls `listener` when another tab has changed the token. */
export function onTokenChange(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/**
 * The header that carries a token, by default that of this browser. Empty without a token. The header is not
 * `Authorization`, because browsers use that header for the password of a reverse proxy.
 */
export function authorization(of = token): Record<string, string> {
  return of === "" ? {} : { "X-Scope-Token": of };
}

/**
 * The protocols to offer when a WebSocket is opened. The peer selects `protocol`. The token is sent as the name of
 * another protocol, because a page cannot add other headers to the request for a WebSocket.
 */
export function socketProtocols(protocol: string): string[] {
  return token === "" ? [protocol] : [protocol, BEARER + base64url(token)];
}

/**
 * Like {@link socketProtocols}, for WebSockets that need a protocol only to send the token. Without a token, no protocol is
 * offered.
 */
export function optionalProtocols(): string[] {
  return token === "" ? [] : socketProtocols("scope");
}

/** Tokens contain only ASCII characters. */
function base64url(ascii: string): string {
  return btoa(ascii).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
