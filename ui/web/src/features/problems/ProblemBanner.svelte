<!-- The row above the map: the worst problem that is not silenced, or else what is unknown, a new error in a log, or that all is well. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import Icon from "../../core/kit/Icon.svelte";
  import type { Session } from "../../core/session/session";
  import ProblemActions from "./ProblemActions.svelte";
  import { ALL_PROBLEMS } from "../../core/protocol/problems";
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

  const liveHosts = $derived(session.state.probes?.filter(({ stale }) => !stale).length ?? 0);
  const { problems, silences, unknowns, newErrors } = $derived(session.state);
  const worst = $derived(problems.find(({ silence }) => !silence) ?? problems[0]);
  const isUrgent = $derived(worst?.isCritical && !worst.silence);

  const doubts = $derived([...unknowns, ...newErrors.map(({ text }) => text)]);

  const openList = (): void => session.go.openProblem(ALL_PROBLEMS);
</script>

{#snippet listButton(label: string, isMinor: boolean)}
  <button type="button" class={["bar-button", { "wide-only": isMinor }]} onclick={openList}>{label}</button>
{/snippet}

{#snippet silenceButton(isMinor: boolean)}
  {#if silences.length > 0}{@render listButton(problemStrings.silenceCount(silences, nowMs), isMinor)}{/if}
{/snippet}

{#if worst}
  <section class={["problem-row", { critical: isUrgent }]} aria-label={problemStrings.problems}>
    <p class="sentence">
      <Icon name="warn" />
      <span class="text">
        {#if worst.silence}{problemStrings.silencedTitle}:
        {/if}<ProblemSentence problem={worst} {nowMs} />
      </span>
    </p>
    {#if session.screen === "" && isUrgent}
      {#key worst.id}<ProblemActions {session} {account} {panes} problem={worst} isShort />{/key}
    {/if}
    <div class="more">
      <button type="button" class="bar-button" onclick={() => session.go.openProblem(worst.reference)}>
        {problemStrings.details}
      </button>
      {#if problems.length > 1}{@render listButton(problemStrings.more(problems.length - 1), false)}{/if}
      {#if unknowns.length > 0}{@render listButton(problemStrings.unknownCount(unknowns.length), true)}{/if}
      {@render silenceButton(true)}
    </div>
  </section>
{:else if doubts.length > 0}
  <section class="problem-row" aria-label={problemStrings.health}>
    <button type="button" class="sentence" onclick={openList}>
      <Icon name="warn" />
      <span class="text">
        <b>{unknowns.length > 0 ? problemStrings.notAllKnown : problemStrings.noOutage}.</b>
        {doubts[0]}.
      </span>
    </button>
    <div class="more">
      {#if doubts.length > 1}{@render listButton(problemStrings.more(doubts.length - 1), false)}{/if}
      {@render silenceButton(true)}
    </div>
  </section>
{:else}
  <section class="problem-row well" aria-label={problemStrings.health}>
    <button type="button" class="sentence" onclick={openList}>
      <Icon name="check" />
      <span><b>{problemStrings.allWell}.</b> {problemStrings.noneOn(liveHosts)}</span>
    </button>
    <div class="more">{@render silenceButton(false)}</div>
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

  .well {
    --severity: var(--ok);
  }

  button.sentence {
    block-size: 100%;
    text-align: start;
  }

  button.sentence:hover {
    text-decoration: underline;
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
    display: flex;
    margin-inline-start: auto;
    font-size: 12px;
  }

  @media (width < 760px) {
    section {
      gap: 0;
      padding-inline: 12px 4px;
      font-size: 12px;
    }

    /* The sentence needs the room. */
    .wide-only,
    section :global(svg) {
      display: none;
    }
  }
</style>
