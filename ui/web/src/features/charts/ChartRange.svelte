<!-- The choice of the period that the sparklines of a node show. Loads the stored metrics for it. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { rangeOf, SHORT_RANGES } from "./address";
  import RangeChoice from "./RangeChoice.svelte";
  import { sentence } from "../../core/format";
  import { cardKey, type NodeCard } from "../../core/model/url";
  import { poll } from "../../core/net/api";
  import { RECENT_MS } from "./sparkline";
  import type { Session } from "../../core/session/session";
  import { loadCharts, STORED_INTERVAL_MS, type Charts } from "./stored-metrics";
  import { historyStrings } from "../history/strings";
  import { formatMoment } from "../../core/times";

  interface Props {
    session: Session;
    card: NodeCard;
    /** The past moment at which the charts end. Empty for the present. */
    moment: string;
    /** The time of the details, by the peer's clock. */
    nowMs: number;
    /** Gets the charts of the chosen period. `null` means the recent samples. */
    onchange: (chartOf: Charts["chartOf"] | null) => void;
  }
  let { session, card, moment, nowMs, onchange }: Props = $props();

  let charts = $state.raw<Charts | null>(null);
  const rangeMs = $derived(rangeOf(SHORT_RANGES, session.setting("range")).ms);
  const subject = $derived(cardKey(card) + moment);

  $effect(() => {
    void subject;
    if (rangeMs !== RECENT_MS) return untrack(() => poll(STORED_INTERVAL_MS, load));
    charts = null;
    return undefined;
  });
  $effect(() => onchange(charts?.chartOf ?? null));

  async function load(signal: AbortSignal): Promise<void> {
    const loaded = await loadCharts(card, { rangeMs, nowMs, moment }, signal);
    if (!signal.aborted) charts = loaded;
  }
</script>

<div class="range minor">
  <RangeChoice {session} ranges={SHORT_RANGES} />
  {#if charts}
    <span>
      {charts.firstMs === null
        ? historyStrings.chartsEmpty
        : historyStrings.chartsSince(formatMoment(charts.firstMs, nowMs))}
    </span>
  {/if}
  {#if charts?.problem}<p role="status">{sentence(charts.problem)}</p>{/if}
</div>

<style>
  .range {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: end;
    gap: 4px 8px;
    margin-inline-start: auto;
    padding-block-start: 6px;
    font-variant-numeric: tabular-nums;
  }

  p {
    flex-basis: 100%;
    color: var(--warn);
  }
</style>
