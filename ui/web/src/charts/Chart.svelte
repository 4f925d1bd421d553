<!-- One metric of one node: its title, its value at the cursor, and its line. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { shareOf, type Span } from "../history/axis";
  import { valueTicks } from "../metrics/round";
  import { formatMetric } from "../model/format";
  import type { Metric, NodeSummary } from "../protocol/protocol";
  import { sampleAt } from "../panels/sparkline";
  import type { Palette } from "../appearance/palette";
  import IconButton from "../kit/IconButton.svelte";
  import ChartMarks from "./ChartMarks.svelte";
  import type { Feed } from "./feed.svelte";
  import { INSETS, Plot, TIME_AXIS_PX } from "./plot";
  import type { Series } from "./series";
  import { chartStrings } from "./strings";

  interface Props {
    feed: Pick<Feed, "isLoaded" | "note" | "marks"> & { node: Pick<NodeSummary, "label" | "parents"> | null };
    metric: Pick<Metric, "label" | "format">;
    series: Series;
    span: Span;
    /** `null` if there is no cursor. Then the chart shows its last value. */
    cursorMs: number | null;
    palette: Palette;
    /** Whether this chart has the labels of the time axis. */
    hasTimes: boolean;
    onopen: () => void;
    onclose?: () => void;
  }
  let { feed, metric, series, span, cursorMs, palette, hasTimes, onopen, onclose }: Props = $props();

  /** Minimum distance between two labels of the value axis, in pixels. */
  const TICK_GAP_PX = 22;
  const TICK_STEPS_MAX = 5;

  let parent = $state<HTMLElement>();
  let width = $state(0);
  let height = $state(0);
  let plot = $state.raw<Plot>();

  const { format } = $derived(metric);
  const nodeLabel = $derived(feed.node?.label ?? (feed.isLoaded ? chartStrings.unknownNode : "…"));
  const host = $derived(feed.node?.parents.find(({ topologyId }) => topologyId === "hosts")?.label);
  const name = $derived(chartStrings.chartOf(metric.label, nodeLabel));
  const values = $derived(
    series.samples.filter(({ atMs }) => atMs >= span.fromMs && atMs <= span.toMs).map(({ value }) => value),
  );
  const highest = $derived(Math.max(0, ...values));
  const lineHeight = $derived(height - INSETS.top - INSETS.bottom - (hasTimes ? TIME_AXIS_PX : 0));
  const steps = $derived(Math.min(TICK_STEPS_MAX, Math.max(1, Math.floor(lineHeight / TICK_GAP_PX))));
  const ticks = $derived(valueTicks(format, highest, steps));
  const content = $derived({ series, span, format, ticks, width, height });
  const sample = $derived(sampleAt(series.samples, cursorMs ?? span.toMs, series.gapMs));
  const summary = $derived(
    values.length > 0
      ? chartStrings.summary(name, formatMetric(format, Math.min(...values)), formatMetric(format, highest))
      : name,
  );
  const look = $derived({ palette, hasTimes });
  const hasRoom = $derived(width > 0 && height > 0);

  $effect(() => {
    if (!parent || !hasRoom) return undefined;
    const created = new Plot(
      parent,
      look,
      untrack(() => content),
    );
    plot = created;
    return () => created.destroy();
  });
  $effect(() => plot?.update(content));
</script>

<div class="chart" role="group" aria-label={name} style:--times="{hasTimes ? TIME_AXIS_PX : 0}px">
  <div class="title">
    <button type="button" class="node truncate" title={chartStrings.details} onclick={onopen}
      >{nodeLabel}</button
    >
    {#if host}<span class="host truncate">{host}</span>{/if}
    <span class="truncate">{metric.label}</span>
    <span class="value" class:pointed={cursorMs !== null}
      >{sample ? formatMetric(format, sample.value) : feed.isLoaded ? chartStrings.noValue : ""}</span
    >
    <span class="note truncate" role="status" title={feed.note}>{feed.note}</span>
    {#if onclose}<IconButton
        icon="close"
        label={chartStrings.close(metric.label, nodeLabel)}
        size={13}
        class="not-on-screens"
        onclick={onclose}
      />{/if}
  </div>
  <div class="plot" bind:clientWidth={width} bind:clientHeight={height}>
    <div class="canvas" role="img" aria-label={summary} bind:this={parent}></div>
    <div
      class="area"
      style:inset="{INSETS.top}px {INSETS.right}px auto {INSETS.left}px"
      style:block-size="{lineHeight}px"
    >
      <ChartMarks marks={feed.marks} {span} />
      {#if values.length === 0}
        <p>{feed.isLoaded ? chartStrings.noSamples : chartStrings.loading}</p>
      {:else if sample && cursorMs !== null}
        <span
          class="dot"
          style:left="{100 * shareOf(sample.atMs, span)}%"
          style:bottom="{100 * Math.min(1, sample.value / (ticks.at(-1) ?? 1))}%"
        ></span>
      {/if}
    </div>
  </div>
</div>

<style>
  .chart {
    display: flex;
    flex: 1 0 calc(62px + var(--times));
    flex-direction: column;
  }

  .title {
    --icon-button: 24px;
    display: flex;
    align-items: center;
    gap: 8px;
    padding-inline: 16px 12px;
    font-size: 12px;
    white-space: nowrap;
  }

  /* The buttons lie over the area of the time cursor. */
  .title > :global(button) {
    z-index: 1;
    block-size: 24px;
  }

  .node {
    min-inline-size: 24px;
    font-weight: 600;
    text-align: start;
  }

  .node:hover {
    text-decoration: underline;
    text-underline-offset: 2px;
  }

  .host {
    color: var(--muted);
  }

  .value {
    font-weight: 600;
    font-variant-numeric: tabular-nums;
  }

  .pointed {
    color: var(--accent);
  }

  .note {
    flex: 1;
    color: var(--warn);
    text-align: end;
  }

  .plot {
    position: relative;
    flex: 1;
    overflow: hidden;
  }

  .canvas,
  .area,
  .dot {
    position: absolute;
  }

  .canvas {
    inset: 0;
  }

  .area {
    display: grid;
    place-content: center;
  }

  p {
    padding-inline: 8px;
    background: var(--surface);
    color: var(--muted);
    font-size: 12px;
  }

  .dot {
    inline-size: 9px;
    block-size: 9px;
    border: 1.5px solid var(--surface);
    border-radius: 50%;
    background: var(--accent);
    translate: -50% 50%;
  }
</style>
