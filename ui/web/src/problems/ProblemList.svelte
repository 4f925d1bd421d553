<!-- The problems above the map, the worst first. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import { formatMoment } from "../history/times";
  import Icon from "../kit/Icon.svelte";
  import { formatAge } from "../model/format";
  import type { Session } from "../session";
  import { strings } from "../strings";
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

  /** Maximum number of problems that the list shows until the user asks for more. */
  const FIRST_MAX = 3;

  let showsAll = $state(false);
  const { problems } = $derived(session.state);
  /** A warning has a row only if nothing is worse. */
  const firstCount = $derived(
    Math.max(1, Math.min(FIRST_MAX, problems.filter(({ isCritical }) => isCritical).length)),
  );
  const shown = $derived(
    problems.filter(({ id }, i) => showsAll || i < firstCount || id === session.openProblem),
  );
  const hidden = $derived(problems.filter((problem) => !shown.includes(problem)));
</script>

<section aria-label={problemStrings.problems}>
  <ul role="list">
    {#each shown as problem, i (problem.id)}
      {@const isOpen = problem.id === session.openProblem}
      <li class:critical={problem.isCritical}>
        <button
          type="button"
          class="sentence"
          aria-expanded={isOpen}
          onclick={() => (session.openProblem = isOpen ? "" : problem.id)}
        >
          <Icon name="warn" size={problem.isCritical ? 16 : 13} />
          <span>
            <span class="hidden-visually"
              >{problem.isCritical ? problemStrings.critical : problemStrings.warning}</span
            >
            <b>{problem.summary}</b>, {problemStrings.ago(formatAge(nowMs - problem.sinceMs))}.
            {problem.impact && `${problem.impact}.`}
            <Icon name={isOpen ? "up" : "chevron"} size={13} />
          </span>
        </button>
        <!-- The actions ask the host of the subject again and again, so only few problems have them. -->
        {#if session.screen === "" && (isOpen || (problem.isCritical && i < FIRST_MAX))}
          <ProblemActions {session} {account} {panes} {problem} />
        {/if}
        {#if problem.silence || (session.screen === "" && (isOpen || problem.isCritical))}
          {@const { subject, parties, edges, silence } = problem}
          {@const own = parties.filter(({ host }) => host !== "")}
          {@const hosts = (own.length > 0 ? own : edges.map(({ client }) => client)).map(({ host }) => host)}
          <SilenceControl {session} {account} {subject} {hosts} {silence} />
        {/if}
        {#if isOpen}
          <dl class="terms">
            <dt>{problemStrings.since}</dt>
            <dd>{formatMoment(problem.sinceMs, nowMs)}</dd>
            <dt>{problemStrings.evidence}</dt>
            {#each problem.evidence as line, k (k)}<dd>{line}</dd>{:else}<dd>{problem.summary}</dd>{/each}
            {#if problem.affected.length > 0}
              <dt>{problemStrings.affected}</dt>
              <dd>{problem.affected.join(", ")}</dd>
            {/if}
          </dl>
        {/if}
      </li>
    {/each}
  </ul>
  {#if problems.length > firstCount && (showsAll || hidden.length > 0)}
    <button type="button" class="more link" aria-expanded={showsAll} onclick={() => (showsAll = !showsAll)}>
      {showsAll ? problemStrings.fewer : problemStrings.more(strings.problemCount(hidden))}
    </button>
  {/if}
</section>

<style>
  section {
    position: relative;
    display: flex;
    flex: none;
    align-items: start;
    max-block-size: 40%;
    overflow-y: auto;
    border-block-end: 1px solid var(--line);
    background: var(--surface);
  }

  section:has(.critical) {
    background: var(--danger-soft);
  }

  ul {
    flex: 1;
    min-inline-size: 0;
  }

  li {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 16px;
    padding: 4px 16px;
    font-size: 12px;
    overflow-wrap: anywhere;

    --severity: var(--warn);
  }

  li + li {
    border-block-start: 1px solid var(--line);
  }

  .critical {
    padding-block: 8px;
    font-size: 14px;

    --severity: var(--danger);
  }

  .sentence {
    display: flex;
    gap: 8px;
    text-align: start;
  }

  .sentence > :global(svg) {
    margin-block-start: 2px;
    color: var(--severity);
  }

  .sentence span :global(svg) {
    vertical-align: -2px;
  }

  b {
    color: var(--severity);
  }

  dl {
    flex-basis: 100%;
    padding: 2px 0 4px 24px;
    row-gap: 2px;
  }

  dt {
    grid-column: 1;
    color: var(--muted);
  }

  dd {
    grid-column: 2;
  }

  .more {
    position: sticky;
    inset-block-start: 0;
    padding: 4px 16px 4px 0;
    font-size: 12px;
  }

  section:has(.critical) .more {
    padding-block: 12px;
  }

  @media (width < 760px) {
    section {
      display: block;
    }

    section .more,
    section:has(.critical) .more {
      padding: 0 40px 6px;
    }
  }
</style>
