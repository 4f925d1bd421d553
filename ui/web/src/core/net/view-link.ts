/** Builds a link that opens a view of the page in another browser. */
import { withToken } from "./login";
import { formatHash, type View } from "../model/url";

/** The address of a view with a token. The spot is left out, because the other screen has another size. */
export function linkTo(page: string, view: View, token: string): string {
  const url = new URL(page);
  // The address can contain the password of a reverse proxy.
  url.username = url.password = url.search = "";
  url.hash = withToken(formatHash({ ...view, spot: "" }), token);
  return url.href;
}
