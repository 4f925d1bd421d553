<!-- Renews a single sign-on before it ends. If the provider needs the person for this, shows a button. -->
<script lang="ts">
  import { onDestroy, untrack } from "svelte";
  import type { Account } from "./account.svelte";
  import { sentence } from "../../core/format";
  import { poll } from "../../core/net/api";
  import { currentToken, setToken } from "../../core/net/token";
  import { strings } from "../../core/strings";
  import { closeWindow, renewInWindow, renewSilently, type Renewal } from "./renewal";

  let { account }: { account: Account } = $props();

  /** The first attempt is this long before the end, or halfway if that is later. A hidden tab may wake only once a minute. */
  const LEAD_MS = 180_000;
  const RETRY_MS = 30_000;
  /** Timers stop while a laptop sleeps, so the page looks at the clock. */
  const CHECK_MS = 1000;

  const expiresMs = $derived(account.status?.expiresMs);
  let needsPerson = $state(false);
  let problem = $state("");

  $effect(() => {
    void expiresMs;
    needsPerson = false;
    problem = "";
    const leftMs = untrack(() => account.status?.leftMs ?? 0);
    let dueMs = Date.now() + Math.max(leftMs - LEAD_MS, leftMs / 2, CHECK_MS);
    const attempt = async (renewed: AbortSignal): Promise<void> => {
      if (Date.now() < dueMs) return;
      dueMs = Date.now() + RETRY_MS;
      // All tabs share the token, so one of them renews it.
      const token = currentToken();
      await navigator.locks.request("scope.renewal", async () => {
        if (currentToken() === token) needsPerson = (await renew(renewSilently)) !== "" && !renewed.aborted;
      });
    };
    return poll(CHECK_MS, attempt, { whileHidden: true });
  });

  onDestroy(closeWindow);

  /** Returns why it has failed, or an empty text. */
  async function renew(how: (person: string) => Promise<Renewal>): Promise<string> {
    const token = currentToken();
    const renewal = await how(account.status?.person ?? "");
    // The person may have logged out in the meantime.
    if ("token" in renewal && currentToken() === token) {
      setToken(renewal.token);
      // The hosted service closes the streams of the old token.
      if (account.isHosted) account.epoch += 1;
    }
    await account.refresh();
    return "problem" in renewal ? renewal.problem : "";
  }
</script>

<svelte:window onpagehide={closeWindow} />

{#if needsPerson}
  <p class="notice caution" role="alert">
    {strings.signInEnds}
    {problem && sentence(problem)}
    <button type="button" class="button strong" onclick={async () => (problem = await renew(renewInWindow))}>
      {strings.staySignedIn}
    </button>
  </p>
{/if}

<style>
  p {
    position: fixed;
    z-index: 10;
    inset-block-end: 56px;
    inset-inline: 12px;
    align-items: center;
    inline-size: fit-content;
    margin: 0 auto;
    box-shadow: 0 0 0 1px var(--line);
  }
</style>
