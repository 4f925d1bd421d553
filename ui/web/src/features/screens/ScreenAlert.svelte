<!-- Says in large letters why a screen is not current. Nobody must take an old map for the present. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { formatMoment } from "../../core/times";
  import { sentence } from "../../core/format";
  import Prose from "../../core/kit/Prose.svelte";
  import { screenStrings } from "./strings";

  interface Props {
    account: Account;
    isLost: boolean;
    /** The current time by the browser's clock. */
    nowMs: number;
  }
  let { account, isLost, nowMs }: Props = $props();

  const lostSinceMs = $derived(isLost ? Date.now() : null);
</script>

{#if account.isShutOut}
  <main class="shut-out">
    <div role="alert">
      <h2>{account.problem === "" ? screenStrings.shutOut : screenStrings.loginEnded}</h2>
      {#if account.problem !== ""}<p><Prose text={sentence(account.problem)} /></p>{/if}
      <p><Prose text={account.isHosted ? screenStrings.invitationHow : screenStrings.loginHow} /></p>
    </div>
  </main>
{:else if lostSinceMs !== null}
  <div class="lost" role="alert">
    <h2>{screenStrings.lost(formatMoment(lostSinceMs, nowMs))}</h2>
    <p>{screenStrings.lostHint}</p>
  </div>
{/if}

<style>
  .shut-out,
  .lost {
    padding: 0.7em 1.2em;
    font-size: clamp(12px, 1.3vw, 40px);
    text-align: center;
  }

  .shut-out {
    display: grid;
    flex: 1;
    place-content: center;
    min-block-size: 0;
  }

  .shut-out p {
    max-inline-size: 40em;
    margin: 0.8em auto 0;
    color: var(--muted);
  }

  .lost {
    position: fixed;
    z-index: 4;
    inset: 0 0 auto;
    background: var(--danger);
    color: var(--surface);
  }

  h2 {
    font-size: 1.5em;
  }
</style>
