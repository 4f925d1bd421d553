<!-- The worst problem in one row above the map, and a dialog with all problems. -->
<script lang="ts">
  import { onDestroy } from "svelte";
  import type { Account } from "../account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import { formatMoment } from "../history/times";
  import Icon from "../kit/Icon.svelte";
  import { openPopover } from "../kit/open-popover";
  import Popover from "../kit/Popover.svelte";
  import { formatAge } from "../model/format";
  import type { Problem } from "./problems";
  import type { Session } from "../session";
  import LogQuote from "./LogQuote.svelte";
  import ProblemActions from "./ProblemActions.svelte";
  import SilenceControl from "./SilenceControl.svelte";
  import { problemStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    /** The time that the page shows, by the peer's clock. */
    nowMs: number;
  }
  let { session, account, panes, nowMs }: Props = $props();

  /** The actions ask the host of the subject again and again, so only this many closed problems have them. */
  const WITH_ACTIONS_MAX = 3;

  const { problems } = $derived(session.state);
  const [worst] = $derived(problems);

  // A click on the map can open a problem too. The dialog waits for the end of this click, which would close it again.
  $effect(() => {
    if (session.openProblem === "") return undefined;
    const timer = setTimeout(() => openPopover("problems"));
    return () => clearTimeout(timer);
  });
  onDestroy(() => (session.openProblem = ""));
</script>

{#snippet sentence({ isCritical, summary, sinceMs, impact }: Problem)}
  <Icon name="warn" />
  <span class="text">
    <span class="hidden-visually">{isCritical ? problemStrings.critical : problemStrings.warning}</span>
    <b>{summary}</b>, {problemStrings.ago(formatAge(nowMs - sinceMs))}.
    {impact && `${impact}.`}
  </span>
{/snippet}

{#if worst}
  <section class="problem-row" class:critical={worst.isCritical} aria-label={problemStrings.problems}>
    <p class="sentence">{@render sentence(worst)}</p>
    {#if session.screen === "" && worst.isCritical}
      {#key worst.id}<ProblemActions {session} {account} {panes} problem={worst} isShort />{/key}
    {/if}
    <button type="button" class="more bar-button" popovertarget="problems">
      {problems.length > 1 ? problemStrings.more(problems.length - 1) : problemStrings.details}
      <Icon name="chevron" size={13} />
    </button>
  </section>
{/if}
<Popover
  id="problems"
  label={problemStrings.all}
  bar="top"
  width={720}
  onchange={(isOpen) => (session.openProblem = isOpen ? session.openProblem || (worst?.id ?? "") : "")}
>
  {#snippet children(close)}
    <ul role="list">
      {#each problems as problem, i (problem.id)}
        {@const isOpen = problem.id === session.openProblem}
        <li class:critical={problem.isCritical}>
          <button
            type="button"
            class="sentence"
            aria-expanded={isOpen}
            onclick={() => (session.openProblem = isOpen ? "" : problem.id)}
          >
            {@render sentence(problem)}
            <Icon name={isOpen ? "up" : "chevron"} />
          </button>
          {#if session.screen === "" && (isOpen || (problem.isCritical && i < WITH_ACTIONS_MAX))}
            <ProblemActions {session} {account} {panes} {problem} onleave={close} />
          {/if}
          {#if problem.silence || (session.screen === "" && (isOpen || problem.isCritical))}
            {@const { subject, parties, edges, silence } = problem}
            {@const own = parties.filter(({ host }) => host !== "")}
            {@const hosts = (own.length > 0 ? own : edges.map(({ client }) => client)).map(
              ({ host }) => host,
            )}
            <SilenceControl {session} {account} {subject} {hosts} {silence} />
          {/if}
          {#if isOpen}
            <dl class="terms">
              <dt>{problemStrings.since}</dt>
              <dd>{formatMoment(problem.sinceMs, nowMs)}</dd>
              <dt>{problemStrings.evidence}</dt>
              {#each problem.evidence as line, k (k)}<dd>{line}</dd>{:else}<dd>{problem.summary}</dd>{/each}
              {#each problem.logs as log (log.name)}
                <dt>{problemStrings.log(log.name)}</dt>
                <dd><LogQuote {session} {account} {panes} {problem} {log} onleave={close} /></dd>
              {/each}
              {#if problem.suspects.length > 0}
                <dt>{problemStrings.suspects}</dt>
                <dd>{problem.suspects.join(", ")}</dd>
              {/if}
              {#if problem.affected.length > 0}
                <dt>{problemStrings.affected}</dt>
                <dd>{problem.affected.join(", ")}</dd>
              {/if}
            </dl>
          {/if}
        </li>
      {/each}
    </ul>
  {/snippet}
</Popover>

<style>
  section,
  li {
    display: flex;
    align-items: center;
    overflow-wrap: anywhere;

    --severity: var(--warn);
  }

  .critical {
    --severity: var(--danger);
  }

  /* `App.svelte` sets the height. */
  section {
    position: relative;
    flex: none;
    gap: 14px;
    block-size: var(--problem-row);
    padding-inline: 20px 8px;
    border-block-end: 1px solid var(--line);
    background: var(--surface);
  }

  :global(header ~ #problems) {
    --top: 92px;

    /* The top bar has two rows. */
    @media (width < 1000px) {
      --top: 120px;
    }
  }

  section.critical {
    background: var(--danger-soft);
  }

  .sentence {
    display: flex;
    gap: 10px;
    text-align: start;
  }

  .sentence > :global(svg:first-child),
  b {
    color: var(--severity);
  }

  .text {
    flex: 1;
    line-height: 17px;
  }

  section .sentence {
    align-items: center;
  }

  section .text {
    display: -webkit-box;
    overflow: hidden;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 2;
    line-clamp: 2;
  }

  .more {
    margin-inline-start: auto;
    font-size: 12px;
  }

  li {
    flex-wrap: wrap;
    gap: 8px 0;
    padding-inline-start: 26px;
  }

  li + li {
    margin-block-start: 12px;
    padding-block-start: 12px;
    border-block-start: 1px solid var(--line);
  }

  li .sentence {
    flex: 1 0 calc(100% + 26px);
    margin-inline-start: -26px;
  }

  dl {
    flex-basis: 100%;
    row-gap: 2px;
  }

  dt {
    grid-column: 1;
    color: var(--muted);
  }

  dd {
    grid-column: 2;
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
