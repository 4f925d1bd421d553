/** The view that a person wanted before the login. A login link or a QR code opens another tab, which then shows this view. */
import { recall, remember } from "../../core/browser/storage";
import { parseLoginLink } from "../../core/net/login";

const ENTRY = "wanted";
const VALID_MS = 15 * 60_000;

export function rememberWantedView(): void {
  // The address of a wall screen or a frame has its token.
  if (parseLoginLink(location.hash)) return;
  if (location.hash.includes("?")) remember(ENTRY, `${Date.now()} ${location.hash}`);
}

/** Does nothing if this tab has a view of its own. */
export function showWantedView(): void {
  const [atMs, hash = ""] = recall(ENTRY).split(" ");
  remember(ENTRY, "");
  if (Date.now() - Number(atMs) < VALID_MS && !location.hash.includes("?"))
    history.replaceState(null, "", hash);
}
