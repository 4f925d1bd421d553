/** Asks the peer again and again what containers share. */
import { get, messageOf, optionsAt, PAST_INTERVAL_MS, pathUrl, poll } from "../net/api";
import { parseSharing, type Sharing } from "./sharing";

/** The newest response to any request. With its ETag, the details of the next container need no new body. */
let newest: { url: string; etag: string; sharing: Sharing } | undefined;

/** Create this while a component starts. The requests end with the component. */
export class SharingWatch {
  /** `null` until the first response for the moment arrives. A failed request does not remove it. */
  sharing = $state.raw<Sharing | null>(null);
  /** `null` if the last request has worked. Otherwise the peer's explanation, which can be empty. */
  failure = $state<string | null>(null);

  /** `moment` returns an empty text for the present. */
  constructor(moment: () => string, liveIntervalMs: number) {
    const asked = $derived(moment());
    $effect(() => {
      const url = pathUrl(document.baseURI, "api/sharing", optionsAt({}, asked));
      this.sharing = null;
      this.failure = null;
      return poll(asked === "" ? liveIntervalMs : PAST_INTERVAL_MS, (signal) => this.ask(url, signal));
    });
  }

  private async ask(url: string, signal: AbortSignal): Promise<void> {
    let known = newest?.url === url ? newest : undefined;
    const response = await get(url, signal, known?.etag);
    if (signal.aborted) return;
    if (response.type === "ok")
      known = newest = { url, etag: response.etag, sharing: parseSharing(response.body) };
    const hasWorked = response.type === "ok" || response.type === "same";
    if (hasWorked && known) this.sharing = known.sharing;
    this.failure = hasWorked ? null : messageOf("body" in response ? response.body : null);
  }
}
