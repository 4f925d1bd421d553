<script lang="ts">
  import { STORED_GAP_MS, type Chart } from "../history/charts";
  import { formatMoment } from "../history/times";
  import { formatMetric } from "../model/format";
  import type { Metric, Sample } from "../model/protocol";
  import { recentPeriod, recentSamples, sparkline } from "./sparkline";
  import { panelStrings } from "./strings";

  interface Props {
    metric: Metric;
    /** Stored samples that replace those of the last two minutes. */
    chart?: Chart | undefined;
    /** Whether the metric is from a past moment. Then its samples are further apart. */
    isPast?: boolean;
  }
  let { metric, chart, isPast = false }: Props = $props();

  const WIDTH = 160;
  const HEIGHT = 34;

  let pointed = $state<Sample | null>(null);
  const samples = $derived(chart?.samples ?? recentSamples(metric));
  const period = $derived(chart?.period ?? recentPeriod(samples, isPast ? STORED_GAP_MS : undefined));
  const spark = $derived(sparkline(samples, WIDTH, HEIGHT, period));
  const value = $derived(
    metric.valueEmpty && !pointed
      ? panelStrings.noValue
      : formatMetric(metric.format, pointed?.value ?? metric.value),
  );
  const label = $derived(
    spark
      ? (chart ? panelStrings.chart : metric.valueEmpty ? panelStrings.sparklineOld : panelStrings.sparkline)(
          metric.label,
          formatMetric(metric.format, spark.low),
          formatMetric(metric.format, spark.high),
        )
      : metric.label,
  );

  /** Selects the sample nearest to the pointer. */
  function point(event: PointerEvent & { currentTarget: Element }): void {
    const box = event.currentTarget.getBoundingClientRect();
    const newest = samples.at(-1);
    if (!newest || box.width === 0) return;
    const atMs = period.fromMs + ((event.clientX - box.left) / box.width) * (period.toMs - period.fromMs);
    const distance = (sample: Sample): number => Math.abs(sample.atMs - atMs);
    pointed = samples.reduce((best, sample) => (distance(sample) < distance(best) ? sample : best), newest);
  }
</script>

<div class="card">
  <p>
    <span class="label">{chart && pointed ? formatMoment(pointed.atMs, period.toMs) : metric.label}</span
    ><span class="value" class:pointed={pointed !== null}>{value}</span>
  </p>
  {#if spark}
    <svg
      viewBox="0 0 {WIDTH} {HEIGHT}"
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
      onpointermove={point}
      onpointerleave={() => (pointed = null)}
    >
      <path class="area" d={spark.area} />
      <path class="line" d={spark.line} vector-effect="non-scaling-stroke" />
    </svg>
  {/if}
</div>

<style>
  .card {
    display: flex;
    flex-direction: column;
    gap: 6px;
    padding: 9px 0 0;
    border-radius: var(--radius);
    background: var(--surface-2);
    overflow: hidden;
  }

  p {
    display: flex;
    align-items: baseline;
    justify-content: space-between;
    gap: 8px;
    margin: 0;
    padding-inline: 11px;
  }

  /* A chart ends at the lower edge of the card. */
  p:last-child {
    padding-block-end: 9px;
  }

  .label {
    overflow: hidden;
    color: var(--muted);
    font-size: 12px;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  .value {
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
  }

  .area {
    fill: var(--accent);
    opacity: 0.14;
  }

  .line {
    fill: none;
    stroke: var(--accent);
    stroke-width: 1.5;
    stroke-linejoin: round;
  }
</style>
