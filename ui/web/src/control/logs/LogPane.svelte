<script lang="ts">
  import { onDestroy } from "svelte";
  import type { Target } from "../control";
  import { formatLogTime, sentence } from "../../model/format";
  import type { LogRange } from "../../net/control";
  import { actionStrings } from "../action-strings";
  import { paneStrings } from "../strings";
  import IconButton from "../../kit/IconButton.svelte";
  import Prose from "../../kit/Prose.svelte";
  import PaneFrame, { type Frame } from "../PaneFrame.svelte";
  import { parseAnsi } from "./ansi";
  import { saveFile } from "./download";
  import type { Found, LineView, ViewLine } from "./line-view";
  import Lines from "./Lines.svelte";
  import LineTools from "./LineTools.svelte";
  import { readLogs, ReplicaLogs, type ReplicaLine, type Workload } from "./replicas";
  import type { LogState } from "./stream";

  interface Props {
    target: Target;
    frame: Frame;
  }
  let { target, frame }: Props = $props();

  type RangeName = keyof typeof paneStrings.logRanges;
  /** Start of each range, in seconds before now. */
  const SINCE: Partial<Record<RangeName, number>> = { minutes: 600, hour: 3600, day: 86_400 };
  const RECENT_LINES = 1000;
  const COLOURS_MAX = 100;

  let view: LineView | undefined;
  let stream: ReplicaLogs | undefined;
  let workload = $state.raw<Workload>();
  /** The names of the replicas, in the order of their colours. */
  let colours: string[] = [];
  let status = $state.raw<LogState>({ type: "loading" });
  let found = $state.raw<Found | null>(null);
  let query = "";
  /** Time of the first line, in whole seconds since 1970. `null` if the line has no time. */
  let firstSecond: number | null = null;
  let lines = $state(0);
  let removed = $state(0);
  let hasStderr = $state(false);
  let rangeName = $state<RangeName>("recent");
  let isFollowing = $state(true);
  let isWrapped = $state(true);
  let hidesTimes = $state(false);
  let onlyFound = $state(false);
  let download = $state.raw<AbortController | null>(null);
  let downloadProblem = $state("");
  /** Continue the streams that wait because the view is full. */
  const waiting: (() => void)[] = [];

  const title = $derived(
    workload?.isMerged ? paneStrings.paneTitle(paneStrings.paneNames.logs, workload.name) : frame.title,
  );

  $effect(() => {
    if (isFollowing) for (const readOn of waiting.splice(0)) readOn();
  });
  onDestroy(() => download?.abort());

  function start(next: LineView): () => void {
    view = next;
    restart();
    return () => stream?.close();
  }

  function restart(): void {
    stream?.close();
    view?.clear();
    [lines, removed, hasStderr, isFollowing, firstSecond] = [0, 0, false, true, null];
    status = { type: "loading" };
    stream = new ReplicaLogs(target, range(), workload?.isMerged, {
      onLines: add,
      onState: (next) => (status = next),
      onWorkload: (next) => (workload = next),
      whenReady,
    });
  }

  function toggleReplicas(): void {
    if (workload) workload = { ...workload, isMerged: !workload.isMerged };
    restart();
  }

  function range(): LogRange {
    const seconds = SINCE[rangeName];
    return {
      sinceSeconds: seconds === undefined ? null : -seconds,
      tail: rangeName === "recent" ? RECENT_LINES : null,
    };
  }

  /** While somebody reads older lines, no line is removed. So the stream waits when the view is full. */
  async function whenReady(): Promise<void> {
    if (!isFollowing && view?.isFull) await new Promise<void>((done) => waiting.push(done));
  }

  function add(next: readonly ReplicaLine[]): void {
    if (!view) return;
    view.append(next.map(viewLine));
    if (lines === 0) firstSecond = Math.floor(Date.parse(next[0]?.time ?? "") / 1000) || null;
    lines += next.length;
    removed = view.removed;
    hasStderr ||= next.some((line) => line.channel === "stderr");
    if (query !== "") found = view.found;
  }

  function viewLine({ channel, time, text, omitted, replica }: ReplicaLine): ViewLine {
    const name = replica === "" ? [] : [{ text: `${replica} | `, style: colourOf(replica) }];
    return {
      prefix: formatLogTime(time),
      spans: [...name, ...parseAnsi(text)],
      suffix: omitted > 0 ? paneStrings.lineOmitted(omitted) : "",
      style: channel === "stderr" ? "stderr" : "",
    };
  }

  /** One of five colours. Red would look like an error. */
  function colourOf(replica: string): string {
    if (!colours.includes(replica)) colours = [...(colours.length < COLOURS_MAX ? colours : []), replica];
    return `ansi-${6 - (colours.indexOf(replica) % 5)}`;
  }

  function search(next: string): void {
    query = next;
    view?.search(query);
    found = query === "" ? null : (view?.found ?? null);
    if (query === "") onlyFound = false;
  }

  function go(step: 1 | -1): void {
    isFollowing = false;
    view?.go(step);
    if (query !== "") found = view?.found ?? null;
  }

  /**
   * Downloads all lines since the first one, also those that were removed from the view. A second call stops the
   * download.
   */
  async function save(): Promise<void> {
    if (download) {
      download.abort();
      return;
    }
    const off = new AbortController();
    download = off;
    downloadProblem = "";
    try {
      const whole = firstSecond === null ? range() : { sinceSeconds: firstSecond, tail: null };
      const logs = await readLogs(stream?.targets.length ? stream.targets : [target], whole, off.signal);
      if (typeof logs === "string") downloadProblem = actionStrings.actionFailed(paneStrings.download, logs);
      else saveFile(`${workload?.isMerged ? workload.name : target.name}.log`, logs);
    } catch {
      if (!off.signal.aborted) downloadProblem = actionStrings.actionFailed(paneStrings.download, "");
    }
    download = null;
  }
</script>

<PaneFrame frame={workload?.isMerged ? { ...frame, title, note: "" } : frame}>
  {#snippet tools()}
    {#if workload && (workload.replicas > 1 || workload.isMerged)}
      <button type="button" class="button replicas" aria-pressed={workload.isMerged} onclick={toggleReplicas}
        >{paneStrings.logAllReplicas(workload.replicas)}</button
      >
    {/if}
    <LineTools {found} bind:onlyFound bind:isWrapped enterStep={-1} onsearch={search} ongo={go} />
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
      aria-pressed={isFollowing}
      onclick={() => (isFollowing = !isFollowing)}
    />
    <select class="field" aria-label={paneStrings.logRange} bind:value={rangeName} onchange={restart}>
      {#each Object.entries(paneStrings.logRanges) as [name, label] (name)}<option value={name}
          >{label}</option
        >{/each}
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
      {#if status.reason !== ""}
        <button type="button" class="button" onclick={restart}>{paneStrings.loadAgain}</button>
      {/if}
    </p>
  {:else if status.type === "lost"}
    <p class="banner caution" role="status">
      {sentence(status.reason) || paneStrings.logLost}
      {paneStrings.logAgain}
    </p>
  {:else if lines === 0}
    <p class="banner" role="status">
      {status.type === "loading" ? paneStrings.paneLoading : paneStrings.logEmpty}
    </p>
  {/if}
  {#if downloadProblem !== ""}<p class="banner caution" role="alert">{downloadProblem}</p>{/if}
  {#if removed > 0}<p class="banner">{paneStrings.logRemoved(removed)}</p>{/if}
  <Lines label={title} {isWrapped} {onlyFound} hidesPrefix={hidesTimes} bind:isFollowing onready={start} />
  {#if hasStderr}<p class="legend banner"><i></i>{paneStrings.logStderr}</p>{/if}
</PaneFrame>

<style>
  select,
  .replicas {
    block-size: 24px;
    min-block-size: 0;
    padding-inline: 4px;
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
</style>
