<!-- The worst problem in one row above the map. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import Icon from "../kit/Icon.svelte";
  import type { Session } from "../session";
  import ProblemActions from "./ProblemActions.svelte";
  import { ALL_PROBLEMS } from "./problems";
  import ProblemSentence from "./ProblemSentence.svelte";
  import { problemStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    /** The time that the page shows, by the peer's clock. */
    nowMs: number;
  }
  let { session, account, panes, nowMs }: Props = $props();

  const { problems } = $derived(session.state);
  const [worst] = $derived(problems);
</script>

{#if worst}
  <section class="problem-row" class:critical={worst.isCritical} aria-label={problemStrings.problems}>
    <p class="sentence">
      <Icon name="warn" />
      <span class="text"><ProblemSentence problem={worst} {nowMs} /></span>
    </p>
    {#if session.screen === "" && worst.isCritical}
      {#key worst.id}<ProblemActions {session} {account} {panes} problem={worst} isShort />{/key}
    {/if}
    <button
      type="button"
      class="more bar-button"
      onclick={() => session.go.openProblem(problems.length > 1 ? ALL_PROBLEMS : worst.reference)}
    >
      {problems.length > 1 ? problemStrings.more(problems.length - 1) : problemStrings.details}
    </button>
  </section>
{/if}

<style>
  /* `App.svelte` sets the height. */
  section {
    position: relative;
    display: flex;
    flex: none;
    align-items: center;
    gap: 14px;
    block-size: var(--problem-row);
    padding-inline: 20px 8px;
    border-block-end: 1px solid var(--line);
    background: var(--surface);
    overflow-wrap: anywhere;

    --severity: var(--warn);
  }

  .critical {
    background: var(--danger-soft);

    --severity: var(--danger);
  }

  .sentence {
    display: flex;
    align-items: center;
    gap: 10px;
  }

  .sentence :global(:is(svg, b)) {
    color: var(--severity);
  }

  .text {
    display: -webkit-box;
    overflow: hidden;
    line-height: 17px;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 2;
    line-clamp: 2;
  }

  .more {
    margin-inline-start: auto;
    font-size: 12px;
  }

  @media (width < 760px) {
    section {
      gap: 0;
      padding-inline: 12px 4px;
      font-size: 12px;
    }

    section :global(svg) {
      display: none;
    }
  }
</style>
