<!-- The messages from one log that explain a problem, or the reason why the reader cannot see them. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Account } from "../account/account.svelte";
  import type { Target } from "../../core/model/control";
  import type { Panes } from "../control/panes.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import { sentence } from "../../core/format";
  import type { Session } from "../../core/session/session";
  import { readQuote, type Quote } from "./logs";
  import { containerOf } from "../control/container-target";
  import type { Problem, QuotedLog } from "../../core/protocol/problems";
  import { problemStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    problem: Problem;
    log: QuotedLog;
    onread: (quote: Quote) => void;
  }
  let { session, account, panes, problem, log, onread }: Props = $props();

  let quote = $state.raw<Quote>();
  const target = $derived(session.screen === "" ? containerOf(log, session, account) : null);
  /** Each request is an entry in the audit log of the host, so it is repeated only if its result can differ. */
  const version = $derived([log.container, log.quote, log.count, account.epoch].join());

  $effect(() => {
    const asked = version;
    void readQuote(untrack(() => log)).then((next) => asked === version && (quote = next));
  });

  $effect(() => {
    if (quote) onread(quote);
  });

  function open(target: Target, time: string): void {
    const { reference } = problem;
    panes.open({ action: "logs", target, command: [], problem: { reference, time } });
  }
</script>

{#each quote?.messages ?? [] as { time, headline, lines }, i (i)}
  <div class="message">
    <samp>{headline}</samp>
    {#if target}
      <button type="button" class="button" onclick={() => open(target, time)}>{problemStrings.logOpen}</button
      >
    {/if}
    {#if lines.length > 0}
      <details>
        <summary>{problemStrings.logTrace}</summary>
        <samp>{lines.join("\n")}</samp>
      </details>
    {/if}
  </div>
{:else}
  {#if quote}{problemStrings.logHidden} <Prose text={sentence(quote.refusal)} />{/if}
{/each}

<style>
  .message {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: start;
    gap: 2px 8px;
    margin-block-end: 4px;
  }

  samp {
    font: 12px/18px var(--mono);
    white-space: pre-wrap;
    overflow-wrap: anywhere;
    unicode-bidi: isolate;
  }

  details {
    grid-column: 1 / -1;
    color: var(--muted);
  }

  .button {
    font-size: 12px;
  }
</style>
