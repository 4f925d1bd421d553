/** Keeps an unattended screen running: a wake lock, a reload to recover, and an idle timer. Each function returns a function that stops it. */
import { pathUrl, request } from "../../core/net/api";
import { authorization } from "../../core/net/token";

/** Interval of the attempts to recover. It also limits how often the page is loaded again. */
export const RECOVER_INTERVAL_MS = 60_000;

/** Keeps the display on. Browsers allow this only to visible pages with HTTPS. */
export function keepAwake(): () => void {
  const off = new AbortController();
  const lock = async (): Promise<void> => {
    if (document.hidden || !("wakeLock" in navigator)) return;
    // The browser refuses the lock for example if the battery is low.
    const held = await navigator.wakeLock.request("screen").catch(() => null);
    const release = (): void => void held?.release();
    if (off.signal.aborted) return release();
    off.signal.addEventListener("abort", release);
    held?.addEventListener("release", () => off.signal.removeEventListener("abort", release));
  };
  // The browser releases the lock when the page is hidden.
  document.addEventListener("visibilitychange", () => void lock(), { signal: off.signal });
  void lock();
  return () => off.abort();
}

/** Loads the page again as soon as the peer accepts the token. A reload without a peer would leave an error page that never recovers. */
export function reloadWhenAccepted(token: string): () => void {
  const attempt = async (): Promise<void> => {
    const { ok } = await request("GET", pathUrl(document.baseURI, "api"), undefined, authorization(token));
    if (ok) location.reload();
  };
  const timer = setInterval(() => void attempt(), RECOVER_INTERVAL_MS);
  return () => clearInterval(timer);
}

/** Calls `onchange(false)` for each input of a person, and `onchange(true)` after `afterMs` without input. */
export function watchIdle(afterMs: number, onchange: (isIdle: boolean) => void): () => void {
  const off = new AbortController();
  let timer = setTimeout(onchange, afterMs, true);
  const wake = (): void => {
    clearTimeout(timer);
    timer = setTimeout(onchange, afterMs, true);
    onchange(false);
  };
  for (const type of ["pointermove", "pointerdown", "keydown", "wheel"])
    window.addEventListener(type, wake, { signal: off.signal, capture: true, passive: true });
  return () => {
    off.abort();
    clearTimeout(timer);
  };
}
