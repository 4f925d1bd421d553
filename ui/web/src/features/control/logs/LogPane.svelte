<script lang="ts">
  import { onDestroy, untrack } from "svelte";
  import type { Target } from "../../../core/model/control";
  import { formatBytes, formatLogTime, sentence } from "../../../core/format";
  import { actionStrings } from "../action-strings";
  import type { ProblemPlace } from "../pane";
  import { paneStrings } from "../strings";
  import IconButton from "../../../core/kit/IconButton.svelte";
  import Prose from "../../../core/kit/Prose.svelte";
  import PaneFrame, { type Frame } from "../PaneFrame.svelte";
  import { saveFile } from "../../../core/browser/download";
  import Lines from "./Lines.svelte";
  import LineTools from "./LineTools.svelte";
  import { readLogs } from "./replicas";
  import { LogViewer } from "./viewer.svelte";

  interface Props {
    target: Target;
    problem: ProblemPlace | undefined;
    frame: Frame;
  }
  let { target, problem, frame }: Props = $props();

  /** A search reads whole logs, so it waits for a pause in the typing. */
  const TYPING_PAUSE_MS = 400;

  const viewer = new LogViewer(untrack(() => target));
  let isWrapped = $state(true);
  let hidesTimes = $state(false);
  let typing: ReturnType<typeof setTimeout> | undefined;
  let download = $state.raw<AbortController | null>(null);
  let downloadProblem = $state("");

  const { workload, status } = $derived(viewer);
  /** The larger sets of logs that the pane can show. The slash tells a project from a container with its name. */
  const groups = $derived([
    ...(workload?.project
      ? [{ name: `${workload.project}/`, label: paneStrings.logProject(workload.project) }]
      : []),
    ...(problem?.reference ? [{ name: problem.reference, label: paneStrings.logProblem }] : []),
  ]);
  const name = $derived(
    groups.find(({ name }) => name === viewer.group)?.label ??
      (workload?.isMerged ? workload.name : target.name),
  );
  const title = $derived(
    workload?.isMerged ? paneStrings.paneTitle(paneStrings.paneNames.logs, name) : frame.title,
  );

  $effect(() => {
    if (viewer.isFollowing) untrack(() => viewer.follow());
  });
  onDestroy(() => {
    clearTimeout(typing);
    download?.abort();
  });

  function select(group: string, isMerged: boolean | undefined): void {
    viewer.group = group;
    viewer.isMerged = isMerged;
    viewer.restart(viewer.around);
  }

  function search(query: string): void {
    clearTimeout(typing);
    typing = setTimeout(() => {
      if (query === viewer.query) return;
      viewer.query = query;
      viewer.restart();
    }, TYPING_PAUSE_MS);
  }

  function setPattern(isPattern: boolean | undefined): void {
    viewer.isPattern = isPattern === true;
    if (viewer.query !== "") viewer.restart();
  }

  /** A second call stops the download. */
  async function save(): Promise<void> {
    if (download) {
      download.abort();
      return;
    }
    const off = new AbortController();
    download = off;
    downloadProblem = "";
    try {
      const { targets, range } = viewer.download;
      const logs = await readLogs(targets, range, off.signal);
      if (typeof logs === "string") downloadProblem = actionStrings.actionFailed(paneStrings.download, logs);
      else saveFile(`${name}.log`, logs);
    } catch {
      if (!off.signal.aborted) downloadProblem = actionStrings.actionFailed(paneStrings.download, "");
    }
    download = null;
  }
</script>

{#snippet options(labels: Record<string, string>)}
  {#each Object.entries(labels) as [value, label] (value)}<option {value}>{label}</option>{/each}
{/snippet}

{#snippet action(label: string, onclick: () => void)}
  <button type="button" class="button small" {onclick}>{label}</button>
{/snippet}

<PaneFrame frame={workload?.isMerged ? { ...frame, title, note: "" } : frame}>
  {#snippet tools()}
    {#if workload && viewer.group === "" && (workload.replicas > 1 || workload.isMerged)}
      <button
        type="button"
        class="button small"
        aria-pressed={workload.isMerged}
        onclick={() => select("", !workload.isMerged)}
      >
        {paneStrings.logAllReplicas(workload.replicas)}
      </button>
    {/if}
    {#each groups as { name, label } (name)}
      {const isOn = $derived(viewer.group === name)}
      <button
        type="button"
        class="button small"
        aria-pressed={isOn}
        onclick={() => select(isOn ? "" : name, undefined)}
      >
        {label}
      </button>
    {/each}
    <LineTools
      found={viewer.found}
      bind:isPattern={() => viewer.isPattern, setPattern}
      bind:isWrapped
      enterStep={-1}
      onsearch={search}
      ongo={(step) => viewer.go(step)}
    />
    <IconButton
      icon="clock"
      label={paneStrings.logTimes}
      size={15}
      aria-pressed={!hidesTimes}
      onclick={() => (hidesTimes = !hidesTimes)}
    />
    <IconButton
      icon="follow"
      label={paneStrings.logFollow}
      size={15}
      aria-pressed={viewer.isFollowing}
      onclick={() =>
        viewer.around === "" || viewer.isFollowing
          ? (viewer.isFollowing = !viewer.isFollowing)
          : viewer.restart()}
    />
    <select
      class="field"
      aria-label={paneStrings.logLevel}
      bind:value={viewer.level}
      onchange={() => viewer.restart()}
    >
      {@render options(paneStrings.logLevels)}
    </select>
    <select
      class="field"
      aria-label={paneStrings.logRange}
      bind:value={viewer.rangeName}
      onchange={() => viewer.restart()}
    >
      {@render options({
        ...paneStrings.logRanges,
        ...(viewer.hasFilter && { recent: paneStrings.logWhole }),
      })}
    </select>
    <IconButton
      icon="download"
      label={paneStrings.download}
      title={download ? paneStrings.downloading : paneStrings.download}
      size={15}
      aria-pressed={download !== null}
      onclick={save}
    />
  {/snippet}
  {#if status.type === "refused"}
    <p class="banner caution" role="alert">
      <Prose text={sentence(status.reason) || paneStrings.logGone} />
      {#if status.reason !== ""}{@render action(paneStrings.loadAgain, () =>
          viewer.restart(viewer.around),
        )}{/if}
    </p>
  {:else if status.type === "lost"}
    <p class="banner caution" role="status">
      {sentence(status.reason) || paneStrings.logLost}
      {paneStrings.logAgain}
    </p>
  {:else if status.type === "searching"}
    {const reached = $derived(
      status.reachedMs > 0 ? formatLogTime(new Date(status.reachedMs).toISOString()) : "",
    )}
    <p class="banner">
      {paneStrings.logSearching(formatBytes(status.bytes), reached)}
      {@render action(paneStrings.logCancel, () => viewer.cancel())}
    </p>
  {:else if status.type === "cancelled"}
    <p class="banner caution" role="status">
      {paneStrings.logCancelled}
      {@render action(paneStrings.loadAgain, () => viewer.restart())}
    </p>
  {:else if viewer.lines === 0}
    {const range = $derived(paneStrings.logRanges[viewer.rangeName === "recent" ? "all" : viewer.rangeName])}
    {const empty = $derived(viewer.found ? paneStrings.logNoMatch(range) : paneStrings.logEmpty)}
    <p class="banner" role="status">{status.type === "loading" ? paneStrings.paneLoading : empty}</p>
  {/if}
  {#if viewer.hasFilter && viewer.around !== ""}
    <p class="banner">{@render action(paneStrings.logBack, () => viewer.restart())}</p>
  {/if}
  {#if downloadProblem !== ""}<p class="banner caution" role="alert">{downloadProblem}</p>{/if}
  {#if viewer.removed > 0}<p class="banner">{paneStrings.logRemoved(viewer.removed)}</p>{/if}
  <Lines
    label={title}
    {isWrapped}
    hidesPrefix={hidesTimes}
    bind:isFollowing={viewer.isFollowing}
    onready={(view) => viewer.attach(view, problem?.time ?? "")}
    ontop={() => void viewer.loadOlder()}
  />
  {#if viewer.isLoadingOlder}
    <p class="legend banner" role="status">{paneStrings.logOlder}</p>
  {:else if viewer.hasStderr}
    <p class="legend banner"><i></i>{paneStrings.logStderr}</p>
  {/if}
</PaneFrame>

<style>
  select,
  .small {
    block-size: 24px;
    min-block-size: 0;
    padding-inline: 4px;
  }

  .small {
    padding-inline: 8px;
  }

  .legend {
    display: flex;
    align-items: center;
    gap: 8px;
    padding-block: 2px;
    border-block-start: 1px solid var(--line);
    font-size: 11px;
  }

  i {
    inline-size: 3px;
    block-size: 12px;
    background: var(--warn);
  }

  @media (pointer: coarse) {
    .small {
      min-block-size: 36px;
    }
  }
</style>
