<!-- Everything about one problem, also after its end. -->
<script lang="ts">
  import { linkTo } from "../../core/net/view-link";
  import { copyText } from "../../core/browser/clipboard";
  import type { CommandContext } from "../commands/command";
  import { parseOverview } from "../history/overview";
  import { formatMoment, MINUTE_MS, rfc3339 } from "../../core/times";
  import { notice } from "../../core/kit/notice.svelte";
  import { pathUrl, request } from "../../core/net/api";
  import ProblemSettings from "../settings/ProblemSettings.svelte";
  import DifferenceLines from "../problems/DifferenceLines.svelte";
  import type { Quote } from "../problems/logs";
  import ProblemActions from "../problems/ProblemActions.svelte";
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";
  import ProblemCharts from "./ProblemCharts.svelte";
  import ProblemPath from "./ProblemPath.svelte";
  import { differencesOf, markdownOf, timelineOf } from "./report";

  interface Props {
    context: CommandContext;
    problem: Problem;
    nowMs: number;
  }
  let { context, problem, nowMs }: Props = $props();

  /** A cause, such as a deployment, comes a moment before the first symptom. */
  const BEFORE_MS = MINUTE_MS;

  const { session, account, panes, theme } = $derived(context);
  const { sinceMs, untilMs } = $derived(problem);
  const hasEnded = $derived(untilMs !== null);
  const hasRecovered = $derived(hasEnded && problem.endNote === "");
  const differences = $derived(differencesOf(problem));
  /** A moment at which the map shows the problem. Its beginning is dated back, so it is too early. Empty for the present. */
  const moment = $derived(
    untilMs === null ? "" : rfc3339(problem.notifiedMs ?? sinceMs + 0.8 * (untilMs - sinceMs)),
  );
  let quotes = $state.raw<Record<string, Quote>>({});

  /** The history can begin after the problem. Only the peer knows its first and its last moment. */
  async function compare(): Promise<void> {
    const beforeMs = sinceMs - BEFORE_MS;
    const period = { from: rfc3339(beforeMs), to: rfc3339(sinceMs), step: "60" };
    const outcome = await request("GET", pathUrl(document.baseURI, "api/history", period));
    const overview = outcome.ok ? parseOverview(outcome.body) : null;
    const { fromMs = 0, toMs = nowMs } = overview?.reach ?? {};
    session.go.setMoments(
      { at: rfc3339(Math.max(fromMs, beforeMs)), compare: moment || rfc3339(toMs) },
      "push",
    );
  }

  async function copy(): Promise<void> {
    const link = linkTo(location.href, session.state.view, "");
    if (await copyText(markdownOf(problem, quotes, link))) notice.show(problemStrings.copied, "done");
    else notice.show(problemStrings.notCopied, "problem");
  }
</script>

{#snippet names(title: string, all: readonly string[])}
  {#if all.length > 0}
    <section aria-label={title}>
      <h3>{title}</h3>
      <p>{all.join(", ")}</p>
    </section>
  {/if}
{/snippet}

<article class={{ critical: problem.isCritical }} aria-labelledby="problem-summary">
  <p class="row">
    {#if hasEnded}<b class={["pill", { recovered: hasRecovered }]}>{problemStrings.ended}</b>{/if}
    <b class="pill severity">{problemStrings.severity(problem)}</b>
    <span class="minor">{problemStrings.when(problem, nowMs)}</span>
  </p>
  <h2 id="problem-summary">{problem.summary}</h2>
  {#if problem.impact}<p class="impact">{problem.impact}.</p>{/if}
  <div class="row actions not-on-screens">
    {#if !hasEnded}
      <ProblemActions {session} {account} {panes} {problem} />
      <ProblemSettings writer={{ session, account }} {problem} />
    {:else if session.hasPast}
      <button
        type="button"
        class="button"
        onclick={() => session.go.setMoments({ at: moment, compare: "" }, "push")}
      >
        {problemStrings.showOnMap}
      </button>
    {/if}
    <button type="button" class="button" onclick={copy}>{problemStrings.copy}</button>
  </div>
  {#if problem.steps.length > 1}<ProblemPath {problem} />{/if}
  <div class="columns">
    <div>
      {@render names(problemStrings.suspects, problem.suspects.length > 1 ? problem.suspects : [])}
      <section aria-label={problemStrings.differences}>
        <h3>{problemStrings.differences}</h3>
        <DifferenceLines
          {session}
          {account}
          {panes}
          {differences}
          when={(atMs) => problemStrings.distance(atMs - sinceMs)}
          reference={problem.reference}
          bind:quotes
        />
        {#if differences.length === 0}<p>{problemStrings.noDifferences}</p>{/if}
        {#if session.hasPast}
          <button type="button" class="button compare" onclick={compare}>{problemStrings.compare}</button>
        {/if}
      </section>
      {@render names(problemStrings.affected, problem.affected)}
    </div>
    <div>
      <section aria-label={problemStrings.timeline}>
        <h3>{problemStrings.timeline}</h3>
        <ol role="list" class={{ "with-recovery": hasRecovered }}>
          {#each timelineOf(problem) as { atMs, text, kind }, i (i)}
            <li class={kind}><time class="minor">{formatMoment(atMs, nowMs)}</time><span>{text}</span></li>
          {/each}
        </ol>
      </section>
      {#if session.hasPast}<ProblemCharts {theme} {problem} {nowMs} />{/if}
    </div>
  </div>
</article>

<style>
  article {
    --severity: var(--warn);
    --severity-soft: var(--warn-soft);
  }

  .critical {
    --severity: var(--danger);
    --severity-soft: var(--danger-soft);
  }

  .row {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    margin-block: 8px;
  }

  .actions,
  .compare {
    margin-block-start: 12px;
    font-size: 12px;
  }

  .actions > :global(div) {
    margin: 0;
  }

  .actions :global(.button:not(:hover, .strong, .danger)) {
    background: var(--surface);
  }

  .severity {
    background: var(--severity-soft);
    color: var(--severity);
  }

  .recovered {
    color: var(--ok);
  }

  .impact {
    margin-block-start: 4px;
    font-size: 15px;
  }

  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 420px), 1fr));
    gap: 0 14px;
  }

  ol {
    display: grid;
    grid-template-columns: auto auto 1fr;
    align-items: baseline;
    gap: 6px 10px;
    margin: 0;
    padding: 0;
  }

  ol li {
    display: contents;
  }

  ol li::before {
    content: "";
    inline-size: 9px;
    block-size: 9px;
    border-radius: 50%;
    background: var(--dot, var(--off));
  }

  time {
    font-variant-numeric: tabular-nums;
  }

  .change {
    --dot: var(--accent);
  }

  .symptom {
    --dot: var(--severity);
  }

  .with-recovery .end {
    --dot: var(--ok);
  }
</style>
