/** The login state of this page. Exchanges login links for tokens. */
import { pathUrl, poll, request, type Outcome } from "../../core/net/api";
import { beginSignIn, finishSignIn, takeSignInReturn } from "../../core/net/sign-in";
import {
  authorization,
  currentToken,
  isFramed,
  onTokenChange,
  screenToken,
  screenTokenIn,
  setToken,
} from "../../core/net/token";
import {
  httpsAddress,
  isPrivate,
  roleOfToken,
  parseLoginLink,
  parseLoginStatus,
  withoutLogin,
  withToken,
  type LoginLink,
  type LoginStatus,
} from "../../core/net/login";
import { beginDeviceRequest, pendingDeviceRequest } from "./device-request";
import { showWantedView } from "./wanted-view";
import { forgetLayouts } from "../../map/layout/memory";
import { fields, text } from "../../core/protocol/parse";
import { strings } from "../../core/strings";

/** Interval of the check whether the token is still valid. */
const STATUS_INTERVAL_MS = 60_000;

const SHUT_OUT: LoginStatus = {
  role: null,
  id: "",
  expiresMs: null,
  leftMs: 0,
  isSecure: false,
  httpsPort: 0,
  isHosted: false,
  hasOperator: false,
  person: "",
  signInOrigin: "",
};

export class Account {
  /** `null` until the peer has responded, and for peers without tokens. */
  status = $state.raw<LoginStatus | null>(null);
  /** Why the last login failed, or why it has ended. Empty if there is no problem. */
  problem = $state("");
  /** Increases with each login and logout. Then all connections have to be opened again. */
  epoch = $state(0);
  /** Whether a login link is being used. The page does not request the map before the login is complete. */
  isBusy = $state(false);
  /** Set while this device waits for the login that another one has offered by a QR code. */
  deviceRequest = $state.raw(pendingDeviceRequest());
  /** A login link that was not used, because the connection is not encrypted. */
  private unused = $state.raw<LoginLink | null>(null);
  /** Whether the last link had a view too. Its purpose is to show this view, so it must not replace a valid token. */
  private isForView = false;
  /** The response of the identity provider, until it is used. */
  private signInReturn = takeSignInReturn();

  /** Whether the browser has a token. */
  readonly isLoggedIn = $derived(this.status !== null && this.status.id !== "");
  /** Whether the page shows only the login: this browser may not see the map, or waits for another device. */
  readonly isShutOut = $derived(this.status?.role === null || this.deviceRequest !== null);
  /** Whether a service hosts this page. Then nobody can control hosts here. */
  readonly isHosted = $derived(this.status?.isHosted === true);
  /** Whether the token comes from single sign-on on this page. On a host, such a token begins with the ID token. */
  readonly isRenewable = $derived(
    this.status?.signInOrigin === location.origin &&
      this.status.person !== "" &&
      (this.isHosted ? screenToken === "" : currentToken().startsWith("eyJ")),
  );
  /** The address of this page over HTTPS, if the peer accepts tokens only there. Otherwise empty. */
  readonly httpsAddress = $derived(
    this.status === null || this.isHosted || this.mayLogIn(this.status)
      ? ""
      : httpsAddress(location.href, this.status.httpsPort, this.unused),
  );

  /** Removes a login link from the URL at once. {@link start} logs in with it later. */
  constructor() {
    this.takeDeviceCode();
    this.unused = this.takeLink("");
    this.isBusy = this.unused !== null || this.signInReturn !== null;
  }

  /**
   * Logs in if the page was opened with a login link. Then checks regularly whether the token is still valid. Returns a
   * function that stops the checks.
   */
  start(): () => void {
    const stops = [
      poll(STATUS_INTERVAL_MS, () => this.check()),
      onTokenChange(() => void this.refresh().then(() => (this.epoch += 1))),
    ];
    const onHash = ({ oldURL }: HashChangeEvent): void => this.useHash(oldURL);
    window.addEventListener("hashchange", onHash);
    return () => {
      window.removeEventListener("hashchange", onHash);
      for (const stop of stops) stop();
    };
  }

  /** Logs in with a link, code or token that a person has pasted. */
  async logIn(pasted: string): Promise<void> {
    const link = parseLoginLink(pasted);
    this.isForView = false;
    if (link) await this.use(link);
    else this.problem = strings.loginUnreadable;
  }

  /** Leads the browser to the identity provider. */
  async signIn(): Promise<void> {
    this.problem = await beginSignIn();
  }

  async logOut(): Promise<void> {
    forgetLayouts();
    setToken("");
    this.problem = "";
    await this.refresh();
    this.epoch += 1;
  }

  /** Asks the peer who is logged in. Removes the token if it is no longer valid. */
  async refresh(): Promise<void> {
    const token = currentToken();
    const outcome = await this.ask(token);
    // Somebody has logged in or out in the meantime, perhaps in another tab. So this response is about an older token.
    if (currentToken() !== token) return;
    if (outcome.ok) {
      this.status = parseLoginStatus(outcome.body);
      return;
    }
    const hasToken = token !== "";
    // The status is 403 if the peer accepts this token only over HTTPS.
    if (outcome.status !== 401 && !(outcome.status === 403 && hasToken)) return;
    // A peer always gives a reason. If there is none, a proxy has refused the request, for example because the login at the
    // proxy has ended.
    if (outcome.message === "") return;
    if (!hasToken) {
      this.status = SHUT_OUT;
      return;
    }
    setToken("");
    this.problem = outcome.message;
    await this.refresh();
  }

  /**
   * Uses a login link that was opened in this tab. The link changes only the hash of the address, so the browser does not load the page
   * again.
   */
  private useHash(addressBefore: string): void {
    // The page chooses between the token of a screen and that of the browser when it is loaded.
    if (screenTokenIn(location.hash) !== screenToken) return location.reload();
    this.takeDeviceCode();
    const link = this.takeLink(addressBefore.replace(/^[^#]*/, ""));
    if (link) void this.use(link);
  }

  /**
   * Returns the login link in the URL of the page. Removes it from the URL, so that the history of the browser does not contain it.
   * If the link has no view, the URL gets `hashBefore`. The token of a screen stays, and a frame accepts no other token.
   */
  private takeLink(hashBefore: string): LoginLink | null {
    const link = parseLoginLink(location.hash);
    if (!link) return null;
    const view = withoutLogin(location.hash);
    const hash = withToken(view || withoutLogin(hashBefore), screenToken);
    history.replaceState(null, "", location.pathname + location.search + hash);
    this.isForView = view !== "";
    return isFramed || screenToken !== "" ? null : link;
  }

  private takeDeviceCode(): void {
    const [, code] = /^#device=([\w-]+)$/.exec(location.hash) ?? [];
    if (!code || isFramed) return;
    this.deviceRequest = beginDeviceRequest(code);
    history.replaceState(null, "", location.pathname + location.search);
  }

  private async check(): Promise<void> {
    await this.refresh();
    if (this.isBusy && this.unused) await this.use(this.unused);
    const { signInReturn } = this;
    this.signInReturn = null;
    if (signInReturn) {
      const result = await finishSignIn(signInReturn);
      if ("token" in result) await this.use(result);
      else this.problem = result.problem;
    }
    this.isBusy = false;
  }

  /** Whether a token above `view` may be sent over this connection. */
  private mayLogIn(status: LoginStatus | null): boolean {
    return isPrivate(location.href) || status?.isSecure === true;
  }

  /** Logs in. If that fails, {@link problem} says why. */
  async use(link: LoginLink): Promise<void> {
    this.problem = "";
    // The role of a code is not known before it is used. So a code is never sent without encryption.
    const isHarmless = "token" in link && roleOfToken(link.token) === "view";
    if (!isHarmless && !this.mayLogIn(this.status)) {
      this.unused = link;
      this.problem = strings.loginInsecure;
      return;
    }
    this.unused = null;
    const token = "token" in link ? link.token : await this.exchange(link.code);
    if (token === "") return;
    if (this.isForView && roleOfToken(token) === "view" && this.isLoggedIn) return;
    // Other tabs use a stored token at once. So the page checks the new token with the peer before it stores it.
    const outcome = await this.ask(token);
    if (!outcome.ok && outcome.status >= 400 && outcome.status < 500) {
      this.problem = outcome.message || strings.loginFailed;
      return;
    }
    showWantedView();
    setToken(token);
    if (outcome.ok) this.status = parseLoginStatus(outcome.body);
    this.epoch += 1;
  }

  /** Asks the peer what a token allows. */
  private ask(token: string): Promise<Outcome> {
    return request("GET", pathUrl(document.baseURI, "api/login"), undefined, authorization(token));
  }

  /** Returns the token for a code. If there is none, the result is empty and {@link problem} says why. */
  private async exchange(code: string): Promise<string> {
    const outcome = await request("POST", pathUrl(document.baseURI, "api/login"), { code }, {});
    const token = outcome.ok ? text(fields<"NewToken">(outcome.body)?.token) : "";
    if (token === "") this.problem = (outcome.ok ? "" : outcome.message) || strings.loginFailed;
    return token;
  }
}
