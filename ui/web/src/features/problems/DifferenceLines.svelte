<!-- Some differences, each with its time, and with its log message or the reason why the reader cannot see it. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Account } from "../account/account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import { sentence } from "../../core/format";
  import type { Session } from "../../core/session/session";
  import { keyOf, readQuote, type Quote } from "./logs";
  import { containerOf } from "../control/container-target";
  import type { Difference } from "../../core/protocol/problems";
  import { problemStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    differences: readonly Difference[];
    /** The words for the time of a difference. */
    when: (atMs: number) => string;
    /** That of their problem. Empty if they have none. */
    reference?: string;
    /** The messages that have been read, by their `keyOf`. */
    quotes?: Record<string, Quote>;
  }
  let {
    session,
    account,
    panes,
    differences,
    when,
    reference = "",
    quotes = $bindable({}),
  }: Props = $props();

  /** Each request is an entry in the audit log of the host, so it is repeated only after a login. */
  const requested: Record<string, number> = {};

  $effect(() => {
    const { epoch } = account;
    for (const log of differences.flatMap(({ log }) => log ?? [])) {
      const key = keyOf(log);
      if (requested[key] === epoch) continue;
      requested[key] = epoch;
      void untrack(() => readQuote(log)).then((quote) => (quotes = { ...quotes, [key]: quote }));
    }
  });

  /** Neither a message nor a refusal is shown twice. */
  const rows = $derived.by(() => {
    const all = differences.map((difference) => {
      const quote = difference.log ? quotes[keyOf(difference.log)] : undefined;
      return { ...difference, quote, words: quote?.message?.gist ?? quote?.refusal };
    });
    return all.map((row, i) => ({
      ...row,
      isRepeated: all.findIndex(({ words }) => words === row.words) < i,
    }));
  });
</script>

<ul role="list">
  {#each rows as { text, atMs, log, quote, isRepeated }, i (i)}
    {const target = $derived(log && session.screen === "" ? containerOf(log, session, account) : null)}
    <li>
      <p><Prose {text} /> <span class="minor">· {when(atMs)}</span></p>
      {#if quote?.message && !isRepeated}
        {const { time, headline, gist, lines } = $derived(quote.message)}
        <div class="message">
          <samp>{gist || headline}</samp>
          {#if target}
            <button
              type="button"
              class="button"
              onclick={() =>
                panes.open({ action: "logs", target, command: [], problem: { reference, time } })}
            >
              {problemStrings.logOpen}
            </button>
          {/if}
          {#if lines.length > 0}
            <details>
              <summary>{problemStrings.logTrace}</summary>
              <samp>{lines.join("\n")}</samp>
            </details>
          {/if}
        </div>
      {:else if quote && !isRepeated}
        <p class="message minor">
          <span>{problemStrings.logHidden} <Prose text={sentence(quote.refusal)} /></span>
        </p>
      {/if}
    </li>
  {/each}
</ul>

<style>
  ul {
    margin: 0;
    padding: 0;
  }

  li + li {
    margin-block-start: 8px;
  }

  .message {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: start;
    gap: 2px 8px;
    margin-block-start: 3px;
    padding-inline-start: 10px;
    border-inline-start: 2px solid var(--line-strong);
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
