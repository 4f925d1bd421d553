/** The two steps of single sign-on. Between them the browser is at the identity provider, and the tab keeps a secret key. */
import { fields, record, text } from "../protocol/parse";
import { strings } from "../strings";
import { pathUrl, request } from "./api";

const STORAGE_KEY = "scope.sign-in";

/** What the provider has added to the address of the page, and what this tab has kept. */
export interface SignInReturn {
  code: string;
  state: string;
  /** Why the provider has sent no code. */
  error: string;
  key: string;
}

/** Part of the state of each renewal, see `ui/src/auth/single_sign_on.rs`. */
const RENEWAL_MARK = ".renewal.";

/** The frame or window of a renewal sends the response of the provider over the broadcast channel with this name. */
export const RENEWAL_CHANNEL = "scope.renewal";

/** Asks the peer for the address of the provider, and for the key that finishes the sign-in. */
export async function prepareSignIn(
  path: string,
  login: Record<string, string>,
): Promise<{ url: string; key: string } | { problem: string }> {
  const outcome = await request("POST", pathUrl(document.baseURI, path), undefined, login);
  if (!outcome.ok) return { problem: outcome.message || strings.signInFailed };
  const start = fields<"SignInStart">(outcome.body);
  const url = text(start?.url);
  return /^https?:/.test(url) ? { url, key: text(start?.key) } : { problem: strings.signInFailed };
}

/** Leads the browser to the provider. Returns why that is not possible, or an empty text. */
export async function beginSignIn(): Promise<string> {
  const start = await prepareSignIn("api/sign-in", {});
  if ("problem" in start) return start.problem;
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ key: start.key, hash: location.hash }));
  } catch {
    return strings.signInNoStorage;
  }
  location.assign(start.url);
  return "";
}

/**
 * Takes the response of the provider out of the address, and restores the view from before. `null` unless this tab has begun a sign-in, so
 * a link of a stranger can neither sign anybody in nor show a text.
 */
export function takeSignInReturn(): SignInReturn | null {
  const query = new URLSearchParams(location.search);
  if (!query.has("state")) return null;
  const kept = takeKept();
  history.replaceState(null, "", location.pathname + text(kept?.hash));
  return kept && parseSignInReturn(query, text(kept.key));
}

export function parseSignInReturn(query: URLSearchParams, key: string): SignInReturn {
  const error = query.get("error_description") ?? query.get("error") ?? "";
  return { code: query.get("code") ?? "", state: query.get("state") ?? "", error, key };
}

/** Whether this is the frame or window of a renewal, which has returned from the provider. */
export function isRenewalReturn(): boolean {
  return new URLSearchParams(location.search).get("state")?.includes(RENEWAL_MARK) ?? false;
}

/** Exchanges the code for a token. A renewal needs the `login` of its session. */
export async function finishSignIn(
  { error, ...body }: SignInReturn,
  login: Record<string, string> = {},
): Promise<{ token: string } | { problem: string }> {
  if (body.code === "") return { problem: strings.signInRefused(error) };
  const outcome = await request("POST", pathUrl(document.baseURI, "api/sign-in/code"), body, login);
  return outcome.ok
    ? { token: text(fields<"NewToken">(outcome.body)?.token) }
    : { problem: outcome.message || strings.signInFailed };
}

function takeKept(): ReturnType<typeof record> {
  try {
    const kept = sessionStorage.getItem(STORAGE_KEY);
    sessionStorage.removeItem(STORAGE_KEY);
    return record(JSON.parse(kept ?? "null"));
  } catch {
    return null;
  }
}
