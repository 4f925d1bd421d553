/** Addresses that show a view to others, on a wall screen or in a frame. They contain no token above the role `view`. */
import { roleOfToken, parseLoginLink } from "../../core/net/login";
import type { Screen, View } from "../../core/model/url";
import { escapeXml } from "./xml";
import { linkTo } from "../../core/net/view-link";

export type Pasted =
  | { kind: "added"; token: string }
  /** `code`: a link that works only once. `strong`: a token above `view`. */
  | { kind: "code" | "strong" | "unreadable" };

export function parsePasted(text: string): Pasted {
  const link = parseLoginLink(text);
  if (!link) return { kind: "unreadable" };
  // A code with a role is a delegated key, which only links above `view` have.
  if ("code" in link) return { kind: roleOfToken(link.code) ? "strong" : "code" };
  const role = roleOfToken(link.token);
  return role === "view" ? { kind: "added", token: link.token } : { kind: role ? "strong" : "unreadable" };
}

/** Open details and panels would cover the map. */
export function screenLink(page: string, view: View, screen: Screen, token: string): string {
  const settings = { ...view.settings, screen, logs: "" };
  return linkTo(page, { ...view, cards: [], pathTo: "", panel: "", settings }, token);
}

export function frameHtml(link: string, title: string): string {
  return `<iframe src="${escapeXml(link)}" title="${escapeXml(title)}" width="100%" height="480" loading="lazy"></iframe>`;
}
