/** Tokens: what this browser may do, and the links that log it in. No requests and no storage here. */
import { fields, record, shownText, text, timestamp, wholeNumber } from "../protocol/parse";

/** What a token allows. Each role includes the roles before it. */
export const ROLES = ["view", "logs", "lifecycle", "exec", "host"] as const;
export type Role = (typeof ROLES)[number];

/** The response of `GET api/login`. */
export interface LoginStatus {
  /** `null` if this browser may not even see the map. */
  role: Role | null;
  /** ID of the token. Empty if nobody is logged in. */
  id: string;
  expiresMs: number | null;
  /** The time that the token had left, on a page with single sign-on. Otherwise 0. */
  leftMs: number;
  /**
   * Whether the peer accepts tokens of all roles on this connection. If not, it accepts only tokens with the role
   * `view`.
   */
  isSecure: boolean;
  /** Port for HTTPS. 0 if the peer does not tell it. */
  httpsPort: number;
  /** Whether a service hosts this page. A service only shows the map, and its tokens are invitations. */
  isHosted: boolean;
  /** Whether the login links of an operator key work here. */
  hasOperator: boolean;
  /** The owner of the token. Empty if it names nobody. */
  person: string;
  /** The origin of the page on which people use single sign-on. Empty if there is none. */
  signInOrigin: string;
}

/** A token in the hash of the URL. */
export type LoginLink =
  /** A code that the peer exchanges once for a token. */
  { code: string } | { token: string };

export function parseRole(raw: unknown): Role | null {
  return ROLES.find((role) => role === raw) ?? null;
}

/** Whether `role` includes `needed`. */
export function includes(role: Role | null, needed: Role): boolean {
  return role !== null && ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

/** Parses `GET api/login`. Returns `null` if the response is not an object. */
export function parseLoginStatus(raw: unknown): LoginStatus | null {
  const f = fields<"LoginStatus">(raw);
  return (
    f && {
      role: parseRole(f.role),
      id: text(f.id),
      expiresMs: timestamp(f.expires),
      leftMs: wholeNumber(f.expiresIn) * 1000,
      isSecure: f.isEncrypted === true,
      httpsPort: wholeNumber(f.httpsPort),
      isHosted: f.hosted === true,
      hasOperator: f.hasOperator === true,
      person: shownText(f.person),
      signInOrigin: text(f.signInOrigin),
    }
  );
}

/**
 * Finds a token in a text: the hash of a login link, a whole link, or the code or token itself. Returns `null` if there is
 * none.
 */
export function parseLoginLink(raw: string): LoginLink | null {
  const [, kind, value] = /#(?:\S*[?&])?(login|token)=([^&\s]+)/.exec(raw) ?? [];
  if (value) return kind === "login" ? { code: value } : { token: value };
  const alone = raw.trim();
  if (/^v4\.public\.[\w.-]+$/.test(alone)) return { token: alone };
  return /^[\w-]{6,}$/.test(alone) ? { code: alone } : null;
}

/** Adds a token to the hash of a view, so that one link has both. An empty token changes nothing. */
export function withToken(hash: string, token: string): string {
  return token === "" ? hash : `${hash || "#/"}${hash.includes("?") ? "&" : "?"}token=${token}`;
}

/** The view in a hash with a token. Empty if the hash has only the token. */
export function withoutLogin(hash: string): string {
  return hash.startsWith("#/")
    ? hash.replace(/(?<=[?&])(login|token)=[^&]*&?/g, "").replace(/[?&]$/, "")
    : "";
}

/** The role in a token. Anyone can read it, because tokens are signed and not encrypted. `null` if it cannot be read. */
export function roleOfToken(token: string): Role | null {
  const [, , payload = ""] = token.split(".");
  try {
    // The signature after the JSON text is binary. Its length is always 64 bytes.
    const message = atob(payload.replaceAll("-", "+").replaceAll("_", "/")).slice(0, -64);
    // Signed tokens keep their form, so their claim for the role is still called `level`.
    return parseRole(record(JSON.parse(message))?.level);
  } catch {
    return null;
  }
}

/** Whether a token may be sent over this connection: it is encrypted, or it does not leave the machine. */
export function isPrivate(page: string): boolean {
  return page.startsWith("https:") || isLocal(page);
}

/** Whether an address means the machine of the browser. For everybody else, it means another machine. */
export function isLocal(page: string): boolean {
  return /^(localhost|.+\.localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(page).hostname);
}

/** The address of the same page over HTTPS, with the login link if there is one. */
export function httpsAddress(page: string, httpsPort: number, link: LoginLink | null): string {
  const url = new URL(page);
  url.protocol = "https:";
  // A peer serves HTTP and HTTPS on the same port. So the port in the address stays the same, also if a container
  // runtime forwards it to another port. If the address has no port, the page came from port 80. Then HTTPS is on the
  // port that the peer has reported.
  if (url.port === "" && httpsPort > 0) url.port = String(httpsPort);
  const login = link ? ("code" in link ? `login=${link.code}` : `token=${link.token}`) : "";
  const view = url.hash.includes("?") ? withoutLogin(url.hash) : "";
  url.hash = [view, login].filter(Boolean).join(view.includes("?") ? "&" : "?");
  return url.href;
}
