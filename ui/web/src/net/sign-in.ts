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

/** Leads the browser to the provider. Returns why that is not possible, or an empty text. */
export async function beginSignIn(): Promise<string> {
  const outcome = await request("POST", pathUrl(document.baseURI, "api/sign-in"), undefined, {});
  if (!outcome.ok) return outcome.message || strings.signInFailed;
  const start = fields<"SignInStart">(outcome.body);
  if (!/^https?:/.test(text(start?.url))) return strings.signInFailed;
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ key: start?.key, hash: location.hash }));
  } catch {
    return strings.signInNoStorage;
  }
  location.assign(text(start?.url));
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
  const error = query.get("error_description") ?? query.get("error") ?? "";
  return (
    kept && { code: query.get("code") ?? "", state: query.get("state") ?? "", error, key: text(kept.key) }
  );
}

/** Exchanges the code for a token. */
export async function finishSignIn({
  error,
  ...body
}: SignInReturn): Promise<{ token: string } | { problem: string }> {
  if (body.code === "") return { problem: strings.signInRefused(error) };
  const outcome = await request("POST", pathUrl(document.baseURI, "api/sign-in/code"), body, {});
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
