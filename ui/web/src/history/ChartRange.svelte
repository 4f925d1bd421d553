<!-- The choice of the period that the charts of a node show. Loads the stored metrics for it. -->
<script lang="ts" module>
  /** The period of the samples that the details contain. */
  const RECENT_MS = 120_000;

  /** The choice stays when the user opens another node. */
  let rangeMs = $state(RECENT_MS);
</script>

<script lang="ts">
  import { untrack } from "svelte";
  import { sentence } from "../model/format";
  import type { NodeCard } from "../model/url";
  import { get, pathUrl, poll } from "../net/api";
  import SegmentedControl from "../views/SegmentedControl.svelte";
  import { parseCharts, type Charts } from "./charts";
  import { historyStrings } from "./strings";
  import { DAY_MS, formatMoment, HOUR_MS, rfc3339 } from "./times";

  interface Props {
    card: NodeCard;
    /** The past moment at which the charts end. Empty for the present. */
    moment: string;
    /** The time of the details, by the peer's clock. */
    nowMs: number;
    /** Gets the charts of the chosen period. `null` means the recent samples. */
    onchange: (chartOf: Charts["chartOf"] | null) => void;
  }
  let { card, moment, nowMs, onchange }: Props = $props();

  /** Hosts store their metrics at this interval. */
  const INTERVAL_MS = 15_000;

  const choices = [RECENT_MS, HOUR_MS, DAY_MS, Infinity].map((ms) => ({
    value: String(ms),
    label: historyStrings.rangeName(ms),
  }));

  let charts = $state.raw<Charts | null>(null);
  const path = $derived(
    `api/history/metrics/${encodeURIComponent(card.topologyId)}/${encodeURIComponent(card.id)}`,
  );
  const end = $derived(moment);

  $effect(() => {
    void [path, end];
    if (rangeMs !== RECENT_MS) return untrack(() => poll(INTERVAL_MS, load));
    charts = null;
    return undefined;
  });
  $effect(() => onchange(charts?.chartOf ?? null));

  async function load(signal: AbortSignal): Promise<void> {
    const period = { ...(rangeMs < Infinity && { from: rfc3339(nowMs - rangeMs) }), ...(end && { to: end }) };
    const answer = await get(pathUrl(document.baseURI, path, period), signal);
    if (!signal.aborted)
      charts = parseCharts(answer.type === "ok" ? answer.body : { problem: historyStrings.chartsFailed });
  }
</script>

<div class="range">
  <SegmentedControl
    label={historyStrings.chartRange}
    {choices}
    chosen={[String(rangeMs)]}
    onchoose={(ms) => (rangeMs = Number(ms))}
  />
  {#if charts}
    <span
      >{charts.firstMs === null
        ? historyStrings.chartsEmpty
        : historyStrings.chartsSince(formatMoment(charts.firstMs, nowMs))}</span
    >
  {/if}
  {#if charts?.problem}<p role="status">{sentence(charts.problem)}</p>{/if}
</div>

<style>
  .range {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: space-between;
    gap: 4px 8px;
    padding: 8px 18px 0;
    color: var(--muted);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
  }

  p {
    flex-basis: 100%;
    margin: 0;
    color: var(--warn);
  }
</style>
