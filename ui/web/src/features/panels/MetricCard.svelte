<script lang="ts">
  import { cursor } from "../charts/cursor.svelte";
  import { shareOf, timeAt } from "../history/axis";
  import { STORED_GAP_MS, type Chart } from "../charts/stored-metrics";
  import { formatMoment } from "../../core/times";
  import { formatMetric } from "../../core/format";
  import type { Metric } from "../../core/protocol/protocol";
  import { limitOf, recentPeriod, recentSamples, sampleAt, sparkline } from "../charts/sparkline";
  import { panelStrings } from "./strings";

  interface Props {
    metric: Metric;
    /** Stored samples that replace those of the last two minutes. */
    chart?: Chart | undefined;
    /** Whether the metric is from a past moment. Then its samples are further apart. */
    isPast?: boolean;
    /** Opens the large charts, if the metric has one. */
    onopen?: (() => void) | undefined;
  }
  let { metric, chart, isPast = false, onopen }: Props = $props();

  const WIDTH = 160;
  const HEIGHT = 34;

  /** Whether the pointer is on this card. Then the card moves the time cursor. */
  let isPointed = $state(false);
  const samples = $derived(chart?.samples ?? recentSamples(metric));
  const period = $derived(chart?.period ?? recentPeriod(samples, isPast ? STORED_GAP_MS : undefined));
  const limit = $derived(limitOf(metric));
  const spark = $derived(sparkline(samples, WIDTH, HEIGHT, period, limit));
  const marks = $derived(chart?.marks.filter(({ atMs }) => atMs >= period.fromMs) ?? []);
  const cursorMs = $derived(spark ? cursor.atMs : null);
  const pointed = $derived(cursorMs === null ? undefined : sampleAt(samples, cursorMs, period.gapMs));
  const value = $derived.by(() => {
    const shown = cursorMs === null && !metric.valueEmpty ? metric : pointed;
    return shown ? formatMetric(metric.format, shown.value) : panelStrings.noValue;
  });
  const hasLimit = $derived(limit !== undefined && !metric.valueEmpty && metric.format !== "percent");
  const label = $derived(
    spark
      ? (chart ? panelStrings.chart : metric.valueEmpty ? panelStrings.sparklineOld : panelStrings.sparkline)(
          metric.label,
          formatMetric(metric.format, spark.low),
          formatMetric(metric.format, spark.high),
        )
      : metric.label,
  );

  $effect(() => leave);

  function point(event: PointerEvent & { currentTarget: Element }): void {
    if (!spark) return;
    const { left, width } = event.currentTarget.getBoundingClientRect();
    isPointed = true;
    cursor.atMs = timeAt((event.clientX - left) / width, period);
  }

  function leave(): void {
    if (isPointed) cursor.atMs = null;
    isPointed = false;
  }
</script>

<div class="tile">
  <p>
    <span class="label minor truncate">
      {chart && isPointed && pointed ? formatMoment(pointed.atMs, period.toMs) : metric.label}
    </span><span class={["value", { pointed: cursorMs !== null }]}>{value}</span>
    {#if hasLimit}<span class="limit minor">
        {panelStrings.ofLimit(formatMetric(metric.format, metric.max))}
      </span>{/if}
  </p>
  {#if spark}
    <svg viewBox="0 0 {WIDTH} {HEIGHT}" preserveAspectRatio="none" role="img" aria-label={label}>
      <path class="area" d={spark.area} />
      <path class="line" d={spark.line} vector-effect="non-scaling-stroke" />
      {#each marks as { atMs, kind }, i (i)}
        <path
          class={["mark", { problem: kind === "problem" }]}
          d="M{WIDTH * shareOf(atMs, period)} 0V{HEIGHT}"
          vector-effect="non-scaling-stroke"
        />
      {/each}
      {#if cursorMs !== null}
        <path
          class="cursor"
          d="M{WIDTH * shareOf(cursorMs, period)} 0V{HEIGHT}"
          vector-effect="non-scaling-stroke"
        />
      {/if}
    </svg>
  {/if}
  {#if onopen}
    <button
      type="button"
      aria-label={panelStrings.chartToggle(metric.label)}
      title={panelStrings.chartHint}
      onpointermove={point}
      onpointerleave={leave}
      onclick={onopen}
    ></button>
  {/if}
</div>

<style>
  .tile {
    position: relative;
    display: flex;
    flex-direction: column;
    gap: 6px;
    padding: 9px 0 0;
    border-radius: var(--radius);
    background: var(--surface-2);
    overflow: hidden;
  }

  /* The button covers the card. */
  button {
    position: absolute;
    inset: 0;
    border-radius: inherit;
    outline-offset: -2px;
  }

  button:hover {
    box-shadow: inset 0 0 0 1px var(--line-strong);
  }

  p {
    display: flex;
    align-items: baseline;
    flex-wrap: wrap;
    justify-content: end;
    gap: 0 4px;
    padding-inline: 11px;
  }

  /* A chart ends at the lower edge of the card. */
  p:not(:has(+ svg)) {
    padding-block-end: 9px;
  }

  .limit {
    white-space: nowrap;
  }

  .value {
    margin-inline-start: auto;
    font-weight: 600;
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  .pointed {
    color: var(--accent);
  }

  svg {
    display: block;
    inline-size: 100%;
    block-size: 34px;
    margin-block-start: auto;
  }

  .area {
    fill: var(--accent);
    opacity: 0.14;
  }

  .cursor {
    stroke: var(--muted);
  }

  .mark {
    stroke: var(--muted);
    stroke-dasharray: 2 2;
  }

  .problem {
    stroke: var(--danger);
  }

  .line {
    fill: none;
    stroke: var(--accent);
    stroke-width: 1.5;
    stroke-linejoin: round;
  }
</style>
