<!-- Covers the map with the problem in the address, or with the list of all problems, sites or alerts. -->
<script lang="ts">
  import AlertList from "../alerts/AlertList.svelte";
  import type { CommandContext } from "../commands/command";
  import Icon from "../../core/kit/Icon.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import { get, pathUrl, poll } from "../../core/net/api";
  import { fields, shownText, timestamp } from "../../core/protocol/parse";
  import SiteTable from "../sites/SiteTable.svelte";
  import { viewStrings } from "../../core/view-strings";
  import {
    ALL_ALERTS,
    ALL_PROBLEMS,
    ALL_SITES,
    parseProblems,
    type Problem,
  } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";
  import ProblemList from "./ProblemList.svelte";
  import ProblemPage from "./ProblemPage.svelte";

  interface Props {
    context: CommandContext;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { context, nowMs }: Props = $props();

  const INTERVAL_MS = 3000;
  const LISTS = [
    [ALL_SITES, viewStrings.sites],
    [ALL_ALERTS, viewStrings.alerts],
    [ALL_PROBLEMS, problemStrings.all],
  ] as const;
  const EVER = { since: "2000-01-01T00:00:00Z" };

  const { session, account, panes } = $derived(context);
  const reference = $derived(session.openProblem);
  /** `null` until the peer has responded. */
  let problems = $state.raw<readonly Problem[] | null>(null);
  let watchedMs = $state<number | null>(null);
  let notifyAdvice = $state("");
  let pane = $state<HTMLElement>();
  /** A past map can have a problem that the peer no longer lists. */
  const problem = $derived(
    problems?.[0] ?? session.state.problems.find((one) => one.reference === reference),
  );

  $effect(() => {
    if (reference === ALL_ALERTS) return;
    const isList = reference === ALL_PROBLEMS || reference === ALL_SITES;
    const url = pathUrl(document.baseURI, "api/problems", isList ? EVER : { reference });
    let etag = "";
    return poll(INTERVAL_MS, async (signal) => {
      const response = await get(url, signal, etag);
      if (signal.aborted || response.type !== "ok") return;
      etag = response.etag;
      problems = parseProblems(response.body);
      watchedMs = timestamp(fields<"Problems">(response.body)?.watchedSince);
      notifyAdvice = shownText(fields<"Problems">(response.body)?.notifyAdvice);
    });
  });
  $effect(() => pane?.focus());
</script>

<div class="view" tabindex="-1" bind:this={pane}>
  <div class="column">
    <p class="ways">
      <button type="button" class="bar-button" onclick={() => session.go.openProblem("")}>
        <Icon name="back" size={14} />{problemStrings.close}
      </button>
      {#each LISTS.filter(([list]) => list !== reference) as [list, label] (list)}
        <button type="button" class="bar-button" onclick={() => session.go.openProblem(list)}>{label}</button>
      {/each}
    </p>
    {#if reference === ALL_SITES}
      <SiteTable {session} {account} problems={problems ?? []} {nowMs} />
    {:else if reference === ALL_ALERTS}
      <AlertList writer={{ session, account }} {nowMs} />
    {:else if reference === ALL_PROBLEMS && problems}
      <ProblemList {session} {account} {panes} {problems} {watchedMs} {nowMs} />
      {#if notifyAdvice}<section class="minor"><Prose text={notifyAdvice} /></section>{/if}
    {:else if problem}
      <ProblemPage {context} {problem} {nowMs} />
    {:else}
      <p class="view-empty" role="status">{problems ? problemStrings.unknown : problemStrings.loading}</p>
    {/if}
  </div>
</div>

<style>
  .view {
    display: block;
    overflow: hidden auto;
    outline: none;
    background: var(--bg);
  }

  .column {
    max-inline-size: 1180px;
    margin-inline: auto;
    padding: 8px 16px 32px;
    overflow-wrap: anywhere;
  }

  .ways {
    display: flex;
    margin: 0 -8px 8px;
  }

  .ways > :first-child {
    margin-inline-end: auto;
  }

  .column :global(h2) {
    font-size: clamp(17px, 2.4vw, 22px);
    font-weight: 650;
    letter-spacing: -0.01em;
    line-height: 1.3;
  }

  .column :global(section) {
    margin-block-start: 14px;
    padding: 14px 16px;
    border: 1px solid var(--line);
    border-radius: var(--radius-l);
    background: var(--surface);
  }

  .column :global(h3) {
    margin-block-end: 8px;
    color: var(--muted);
    font-size: 12px;
    font-weight: 600;
  }
</style>
