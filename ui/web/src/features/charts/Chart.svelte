<!-- One chart: its title, its lines, and their values at the cursor. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Palette } from "../../map/appearance/palette";
  import type { Span } from "../history/axis";
  import type { Mark } from "./stored-metrics";
  import { valueTicks } from "../../map/metrics/round";
  import { formatMetric } from "../../core/format";
  import { sampleAt } from "./sparkline";
  import ChartMarks from "./ChartMarks.svelte";
  import { cursor } from "./cursor.svelte";
  import { coloursOf, INSETS, Plot, TIME_AXIS_PX } from "./plot";
  import { columnsOf, type ChartContent, type Point } from "./series";
  import { chartStrings } from "./strings";
  import TimeCursor from "./TimeCursor.svelte";

  interface Props {
    chart: ChartContent;
    marks: readonly Mark[];
    span: Span;
    palette: Palette;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** The time whose values the chart shows without a cursor, and what it is. The default is the end. */
    rest?: { atMs: number; label: string };
  }
  let { chart, marks, span, palette, nowMs, rest }: Props = $props();

  /** Minimum distance between two labels of the value axis, in pixels. */
  const TICK_GAP_PX = 22;
  const TICK_STEPS_MAX = 5;

  let parent = $state<HTMLElement>();
  let width = $state(0);
  let height = $state(0);
  let plot = $state.raw<Plot>();

  const { title, format, lines, gapMs, limit } = $derived(chart);
  const shown = (value: number): string => formatMetric(format, value);
  const columns = $derived(columnsOf(chart));
  const heights = $derived(
    columns
      .slice(1)
      .flat()
      .filter((value) => value !== null),
  );
  const highest = $derived(Math.max(0, ...heights));
  const lineHeight = $derived(height - INSETS.top - INSETS.bottom - TIME_AXIS_PX);
  const steps = $derived(Math.min(TICK_STEPS_MAX, Math.max(1, Math.floor(lineHeight / TICK_GAP_PX))));
  /** An earlier limit can have been higher. */
  const ticks = $derived(
    limit && limit >= highest ? [0, limit / 2, limit] : valueTicks(format, highest, steps),
  );
  const content = $derived({ columns, span, format, ticks, width, height });

  const cursorMs = $derived(
    cursor.atMs !== null && cursor.atMs >= span.fromMs ? Math.min(cursor.atMs, span.toMs) : null,
  );
  const values = $derived(
    lines.map(({ label, samples }) => {
      const point: Point | undefined = sampleAt(samples, cursorMs ?? rest?.atMs ?? span.toMs, gapMs);
      return { label, text: point ? shown(point.value) : chartStrings.noValue, peak: point?.peak };
    }),
  );
  const only = $derived(values.find(({ label }) => label === ""));
  const name = $derived(chartStrings.chartOf(title));

  // The plot is created again only if one of these values changes.
  const count = $derived(lines.length);
  const isStacked = $derived(chart.isStacked === true);
  const look = $derived({ palette, colours: coloursOf(palette, count), isStacked });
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

<div class="chart" role="group" aria-label={name}>
  <p class="title">
    <b class="truncate">{title}</b>
    {#if only}
      <b class={["value", { pointed: cursorMs !== null }]}>{only.text}</b>
      {#if limit && format !== "percent"}<span class="minor">{chartStrings.ofLimit(shown(limit))}</span>{/if}
      {#if cursorMs === null}
        <span class="minor">{rest?.label}</span>
      {:else if only.peak}
        <span class="minor">{chartStrings.peak(shown(only.peak))}</span>
      {/if}
    {/if}
  </p>
  <div class="plot" bind:clientWidth={width} bind:clientHeight={height}>
    <div
      class="canvas"
      role="img"
      aria-label={chartStrings.summary(name, shown(Math.min(...heights)), shown(highest))}
      bind:this={parent}
    ></div>
    <div
      class="area"
      style:inset="{INSETS.top}px {INSETS.right}px auto {INSETS.left}px"
      style:block-size="{lineHeight}px"
    >
      <ChartMarks {marks} {span} />
    </div>
    <TimeCursor
      {span}
      {cursorMs}
      {nowMs}
      valuesText={values.map(({ label, text }) => `${label || title} ${text}`).join(", ")}
    />
  </div>
  {#if !only}
    <ul class="minor" role="list">
      {#each values as { label, text, peak }, i (i)}
        <li style:--colour={look.colours[i]}>
          <span class="truncate" title={label}>{label}</span>
          <b class={{ pointed: cursorMs !== null }}>{text}</b>
          {#if cursorMs !== null && peak}{chartStrings.peak(shown(peak))}{/if}
        </li>
      {/each}
    </ul>
  {/if}
</div>

<style>
  .chart {
    min-inline-size: 0;
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  .title,
  li {
    display: flex;
    align-items: baseline;
    gap: 6px;
  }

  .title {
    padding: 0 16px 6px;
  }

  .value {
    margin-inline-start: auto;
  }

  .pointed {
    color: var(--accent);
  }

  .plot {
    position: relative;
    block-size: var(--plot-height, 150px);
    overflow: hidden;
  }

  .canvas,
  .area {
    position: absolute;
    inset: 0;
  }

  /* The columns keep their widths while the cursor changes the values. */
  ul {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(100%, 210px), 1fr));
    gap: 2px 14px;
    margin: 0;
    padding: 4px 16px 0;
  }

  li::before {
    content: "";
    flex: none;
    inline-size: 8px;
    block-size: 8px;
    border-radius: 2px;
    background: var(--colour);
    forced-color-adjust: none;
  }
</style>
