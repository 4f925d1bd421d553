/** Gets a new ID token for the current session, without leaving the page (OpenID Connect Core 1.0, section 3.1.2.1). */
import { finishSignIn, parseSignInReturn, prepareSignIn, RENEWAL_CHANNEL } from "../../core/net/sign-in";
import { authorization } from "../../core/net/token";
import { strings } from "../../core/strings";

/** A provider that wants to show a form in the frame never responds. */
const SILENT_TIMEOUT_MS = 20_000;

/** Time for a password and a second factor. */
const WINDOW_TIMEOUT_MS = 300_000;

export type Renewal = { token: string } | { problem: string };

/** The window of the last renewal. A browser opens a window only during a click, so it stays open for the next ones. */
let popup: Window | null = null;

/** Works if the provider has no questions. Without a window, the browser must also send the provider's cookies in a frame. */
export async function renewSilently(person: string): Promise<Renewal> {
  const frame = document.createElement("iframe");
  frame.hidden = true;
  // The provider must not replace the whole page.
  frame.sandbox.add("allow-scripts", "allow-same-origin", "allow-forms");
  const renewal = await renew(person, SILENT_TIMEOUT_MS, (url) => {
    url.searchParams.set("prompt", "none");
    if (popup && !popup.closed) return popup.location.replace(url);
    frame.src = url.href;
    document.body.append(frame);
  });
  frame.remove();
  return renewal;
}

export async function renewInWindow(person: string): Promise<Renewal> {
  closeWindow();
  const opened = window.open("", "_blank", "popup,width=520,height=680");
  if (!opened) return { problem: strings.signInFailed };
  const renewal = await renew(person, WINDOW_TIMEOUT_MS, (url) => opened.location.replace(url));
  if ("token" in renewal) popup = opened;
  else opened.close();
  return renewal;
}

export function closeWindow(): void {
  popup?.close();
}

async function renew(person: string, timeoutMs: number, visit: (url: URL) => void): Promise<Renewal> {
  const start = await prepareSignIn("api/sign-in/renewal", authorization());
  if ("problem" in start) return start;
  const url = new URL(start.url);
  // Without the hint, a provider asks people with several accounts to choose one.
  const [address] = /[^\s()]+@[^\s()]+/.exec(person) ?? [];
  if (address) url.searchParams.set("login_hint", address);
  const channel = new BroadcastChannel(RENEWAL_CHANNEL);
  const response = await new Promise<URLSearchParams | null>((resolve) => {
    channel.onmessage = ({ data }) => {
      const query = new URLSearchParams(String(data));
      if (query.get("state") === url.searchParams.get("state")) resolve(query);
    };
    setTimeout(() => resolve(null), timeoutMs);
    visit(url);
  });
  channel.close();
  if (!response) return { problem: strings.signInFailed };
  return finishSignIn(parseSignInReturn(response, start.key), authorization());
}
