<!-- The open, silenced and past problems, new errors in logs, what is unknown, and the silences. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { formatMoment } from "../../core/times";
  import Icon from "../../core/kit/Icon.svelte";
  import type { Session } from "../../core/session/session";
  import SilenceLine from "../settings/SilenceLine.svelte";
  import { settingStrings } from "../settings/strings";
  import type { Problem } from "../../core/protocol/problems";
  import type { Panes } from "../control/panes.svelte";
  import DifferenceLines from "../problems/DifferenceLines.svelte";
  import ProblemSentence from "../problems/ProblemSentence.svelte";
  import { problemStrings } from "../problems/strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    problems: readonly Problem[];
    /** Since when the peer has looked for problems without a pause. */
    watchedMs: number | null;
    nowMs: number;
  }
  let { session, account, panes, problems, watchedMs, nowMs }: Props = $props();

  const { silences, unknowns, newErrors } = $derived(session.state);
  const open = $derived(problems.filter(({ untilMs }) => untilMs === null));
  const past = $derived(
    problems.filter(({ untilMs }) => untilMs !== null).sort((a, b) => b.sinceMs - a.sinceMs),
  );
  const wellMs = $derived(Math.max(watchedMs ?? 0, ...past.map(({ untilMs }) => untilMs ?? 0)));
</script>

{#snippet group(title: string, members: readonly Problem[])}
  {#if members.length > 0}
    <section aria-label={title}>
      <h3>{title}</h3>
      <ul role="list">
        {#each members as problem, i (i)}
          <li class={{ critical: problem.isCritical }}>
            <button type="button" onclick={() => session.go.openProblem(problem.reference)}>
              <Icon name="warn" />
              <span>
                <ProblemSentence {problem} {nowMs} />
                {#if problem.silence && problem.untilMs === null}
                  <span class="when">{settingStrings.describe(problem.silence, nowMs)}</span>
                {/if}
              </span>
            </button>
          </li>
        {/each}
      </ul>
    </section>
  {/if}
{/snippet}

{#if open.length > 0 || session.health !== "well"}
  <h2>{problemStrings.problems}</h2>
{:else}
  <h2 class="well"><Icon name="check" size={22} />{problemStrings.allWell}</h2>
  {#if wellMs > 0}<p>{problemStrings.wellSince(formatMoment(wellMs, nowMs))}</p>{/if}
{/if}
{@render group(
  problemStrings.open,
  open.filter(({ silence }) => !silence),
)}
{@render group(
  problemStrings.silencedTitle,
  open.filter(({ silence }) => silence),
)}
{#if newErrors.length > 0}
  <section aria-label={problemStrings.newErrors}>
    <h3>{problemStrings.newErrors}</h3>
    <DifferenceLines
      {session}
      {account}
      {panes}
      differences={newErrors}
      when={(atMs) => formatMoment(atMs, nowMs)}
    />
  </section>
{/if}
{#if silences.length > 0}
  <section aria-label={problemStrings.silences}>
    <h3>{problemStrings.silences}</h3>
    <ul role="list">
      {#each silences as silence, i (i)}
        <li class="line"><SilenceLine writer={{ session, account }} {silence} /></li>
      {/each}
    </ul>
  </section>
{/if}
{#if unknowns.length > 0}
  <section aria-label={problemStrings.unknowns}>
    <h3>{problemStrings.unknowns}</h3>
    <ul role="list">
      {#each unknowns as unknown, i (i)}<li class="line">{unknown}.</li>{/each}
    </ul>
  </section>
{/if}
{@render group(problemStrings.past, past)}
{#if past.length === 0}<p class="view-empty">{problemStrings.noneEnded}</p>{/if}

<style>
  .well {
    display: flex;
    align-items: center;
    gap: 8px;
    color: var(--ok);
  }

  li + li {
    border-block-start: 1px solid var(--line);
  }

  .line {
    padding-block: 10px;
  }

  button {
    display: flex;
    gap: 10px;
    inline-size: 100%;
    padding-block: 10px;
    text-align: start;
  }

  button:hover :global(b) {
    text-decoration: underline;
  }

  li :global(svg) {
    color: var(--warn);
  }

  .critical :global(svg) {
    color: var(--danger);
  }

  li :global(.when) {
    display: block;
    color: var(--muted);
  }
</style>
