/** Switches between the full page and a screen. */
import { withToken } from "../../core/net/login";
import { formatHash, parseHash } from "../../core/model/url";
import { screenToken } from "../../core/net/token";
import type { Session } from "../../core/session/session";

export function enterKiosk(session: Session): void {
  session.go.closeAll();
  session.go.setPanel("");
  session.go.setSetting("screen", "kiosk", "push");
}

/** The page is loaded again, because the screen may have another token than the browser. */
export function leaveScreen(session: Session): void {
  history.replaceState(null, "", fullPageHash(session));
  location.reload();
}

/** The same view with all bars. It has the view link of the screen, for browsers that have no token. */
export function fullPageHash(session: Session): string {
  // A screen without a valid token has no state, so only the address has the view.
  const view = session.state.view.topologyId === "" ? parseHash(location.hash) : session.state.view;
  return withToken(
    formatHash({ ...view, settings: { ...view.settings, screen: "", theme: "" } }),
    screenToken,
  );
}
