/** The unwatched machines, without those that the user has dismissed. The footer asks the peer, and the panel of peers reads the result too. */
import { list, nonEmptyText } from "../../core/protocol/parse";
import { get, pathUrl, poll } from "../../core/net/api";
import { parseUnwatched, type Unwatched } from "./machines";

/** Machines come and go seldom, and an idle page must stay cheap. */
const INTERVAL_MS = 60_000;

/** The tenants of a service share one storage, and can have the same addresses. So each path has its own key. */
const KEY = `scope.dismissed${new URL(".", document.baseURI).pathname.slice(0, -1)}`;

/** Maximum number of dismissed addresses. The oldest one is forgotten first. */
const DISMISSED_MAX = 1000;

export class UnwatchedMachines {
  response = $state.raw<Unwatched>(parseUnwatched(null));
  private addresses = $state.raw(stored());
  readonly listed = $derived(
    this.response.machines.filter(({ address }) => !this.addresses.includes(address)),
  );
  readonly dismissed = $derived(
    this.response.machines.filter(({ address }) => this.addresses.includes(address)),
  );
  /** Number of machines that are not dismissed. It includes those that the peer does not list. */
  readonly count = $derived(this.response.total - this.dismissed.length);

  /** Whether the peer has responded. Until then, the page must not say that all machines are watched. */
  isKnown = $state(false);

  /** Asks the peer while the page is visible. Returns a function that stops this. */
  start(): () => void {
    return poll(INTERVAL_MS, async (signal) => {
      const response = await get(pathUrl(document.baseURI, "api/unwatched"), signal);
      if (response.type !== "ok") return;
      this.response = parseUnwatched(response.body);
      this.isKnown = true;
    });
  }

  setDismissed(address: string, isDismissed: boolean): void {
    // Another tab may have changed the storage.
    const others = stored(this.addresses).filter((one) => one !== address);
    this.addresses = isDismissed ? [...others, address].slice(-DISMISSED_MAX) : others;
    try {
      localStorage.setItem(KEY, JSON.stringify(this.addresses));
    } catch {
      // The browser may block the storage. Then the choice is lost when the page is closed.
    }
  }
}

function stored(fallback: readonly string[] = []): readonly string[] {
  try {
    const value = localStorage.getItem(KEY);
    return value === null ? fallback : list(JSON.parse(value), nonEmptyText);
  } catch {
    return fallback;
  }
}

export const unwatched = new UnwatchedMachines();
