/** Polls the peer for the response to one query about changes. */
import { untrack } from "svelte";
import { get, messageOf, poll } from "../../core/net/api";
import { parseChanges, type Report } from "./responses";

/** The peer waits up to 20 seconds for the other hosts. */
const TIMEOUT_MS = 30_000;

/** Create this while a component starts. The requests end with the component. */
export class Inquiry {
  /** The newest response. `null` until the first one arrives. A failed request does not remove it. */
  report = $state.raw<Report | null>(null);
  /** `null` if the last request has worked. Otherwise the peer's explanation, which can be empty. */
  failure = $state<string | null>(null);
  private attempt = $state(0);

  /** Sends no requests while the page is hidden. */
  constructor(url: () => string, everyMs: () => number) {
    const address = $derived(url());
    $effect(() => {
      void address;
      this.report = null;
      this.failure = null;
    });
    $effect(() => {
      void this.attempt;
      const asked = address;
      return poll(untrack(everyMs), async (signal) => {
        const response = await get(asked, signal, "", TIMEOUT_MS);
        if (signal.aborted) return;
        if (response.type === "ok") this.report = parseChanges(response.body);
        this.failure = response.type === "ok" ? null : messageOf("body" in response ? response.body : null);
      });
    });
  }

  /** Asks again at once. */
  refresh(): void {
    this.attempt += 1;
  }
}
