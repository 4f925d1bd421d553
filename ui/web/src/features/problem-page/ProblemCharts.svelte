<!-- The charts from some minutes before a problem until some minutes after its beginning. -->
<script lang="ts">
  import { untrack } from "svelte";
  import Chart from "../charts/Chart.svelte";
  import { STORED_INTERVAL_MS } from "../charts/stored-metrics";
  import { MINUTE_MS } from "../../core/times";
  import { poll } from "../../core/net/api";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";
  import { chartsOf, type ProblemChart } from "./charts";

  interface Props {
    theme: Theme;
    problem: Problem;
    nowMs: number;
  }
  let { theme, problem, nowMs }: Props = $props();

  const AROUND_MS = 10 * MINUTE_MS;

  let charts = $state.raw<ProblemChart[]>([]);
  const toMs = $derived(Math.min(nowMs, problem.sinceMs + AROUND_MS));
  const span = $derived({ fromMs: Math.min(...charts.map(({ period }) => period.fromMs)), toMs });

  /** Each chart shows its highest value, because the last one can be from after the repair. */
  function peakMs(samples: ProblemChart["samples"]): number {
    return samples.reduce((peak, sample) => (sample.value > peak.value ? sample : peak)).atMs;
  }

  async function load(signal: AbortSignal): Promise<void> {
    charts = await chartsOf(problem, { fromMs: problem.sinceMs - AROUND_MS, toMs }, signal);
  }
  $effect(() => untrack(() => poll(STORED_INTERVAL_MS, load)));
</script>

{#if charts.length > 0}
  <section aria-label={problemStrings.charts}>
    <h3>{problemStrings.charts}</h3>
    <div>
      {#each charts as { name, metric, marks, samples, period }, i (i)}
        {const hasLater = $derived(samples.some(({ atMs }) => atMs > problem.sinceMs))}
        <Chart
          chart={{
            title: `${metric.label} of ${name}`,
            format: metric.format,
            lines: [{ label: "", samples }],
            gapMs: period.gapMs,
          }}
          {marks}
          {span}
          palette={theme.palette}
          {nowMs}
          rest={{
            atMs: peakMs(samples),
            label: hasLater ? problemStrings.atMost : problemStrings.atMostBefore,
          }}
        />
      {/each}
    </div>
  </section>
{/if}

<style>
  div {
    --plot-height: 88px;

    margin-inline: -16px;
  }
</style>
