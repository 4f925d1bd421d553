<!-- Covers the map with all charts of a node or a site. They share the time axis and the cursor. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { formatMoment } from "../../core/times";
  import Icon from "../../core/kit/Icon.svelte";
  import { visible } from "../../core/format";
  import type { NodeCard } from "../../core/model/url";
  import NodeDetails from "../panels/NodeDetails.svelte";
  import { limitOf } from "../charts/sparkline";
  import StateLine from "../panels/StateLine.svelte";
  import type { Session } from "../../core/session/session";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import { PAGE_RANGES, rangeOf, SHORT_RANGES, SITES } from "../charts/address";
  import Chart from "../charts/Chart.svelte";
  import { Feed } from "./feed.svelte";
  import { chartsOf } from "./layout";
  import RangeChoice from "../charts/RangeChoice.svelte";
  import { sharedSpan } from "../charts/series";
  import { chartStrings } from "../charts/strings";

  interface Props {
    session: Session;
    theme: Theme;
    /** Another card needs another page. */
    card: NodeCard;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, theme, card: given, covered, nowMs }: Props = $props();

  const card = untrack(() => given);
  const feed = new Feed(card);

  const { node, samples, absence } = $derived(feed);
  const { moment } = $derived(session);
  const name = $derived(node?.label ?? (card.topologyId === SITES ? visible(card.id) : "…"));
  const range = $derived(session.hasPast ? rangeOf(PAGE_RANGES, session.setting("range")) : SHORT_RANGES[0]);
  const endMs = $derived(session.isPast ? Date.parse(moment) : nowMs);
  /** Only trends store the limit. */
  const memory = $derived(node?.metrics.find(({ format }) => format === "filesize"));
  const memoryLimit = $derived(memory && limitOf(memory));
  const charts = $derived(
    samples ? chartsOf(samples.lines, samples.gapMs, card.topologyId === "hosts", memoryLimit) : [],
  );
  const span = $derived(
    sharedSpan(
      charts.flatMap(({ lines }) => lines),
      range.ms,
      endMs,
    ),
  );

  $effect(() => {
    const request = { range, moment, endMs: () => endMs };
    return untrack(() => {
      const { topologyId, options } = session.state.view;
      return feed.watch({ ...request, options: card.topologyId === topologyId ? options : {} });
    });
  });
</script>

<section
  class="view"
  tabindex="-1"
  aria-label={chartStrings.title(name)}
  style:padding-inline-end="{covered}px"
  {@attach (page) => page.focus()}
>
  <div class="column">
    <header>
      <button
        type="button"
        class="bar-button not-on-screens"
        onclick={() => session.go.setSetting("charts", "", "push")}
      >
        <Icon name="back" size={14} />{chartStrings.back}
      </button>
      <h2 class="truncate">{name}</h2>
      {#if node}<button type="button" class="button not-on-screens" onclick={() => session.go.open(card)}>
          {chartStrings.details}
        </button>{/if}
      {#if session.hasPast}<RangeChoice {session} ranges={PAGE_RANGES} />{/if}
    </header>
    <div class="notes">
      {#if node}<StateLine {node} onopen={(next) => session.go.open(next)} />{/if}
      <p class="minor" role="status">
        {#if session.isPast}{chartStrings.until(formatMoment(endMs, nowMs))}{/if}
        {absence || samples?.note}
      </p>
    </div>
    <div class="charts">
      {#each charts as chart (chart.title)}
        <Chart {chart} marks={samples?.marks ?? []} {span} palette={theme.palette} {nowMs} />
      {:else}
        <p class="view-empty">{samples ? chartStrings.noSamples : chartStrings.loading}</p>
      {/each}
    </div>
    {#if node}
      <div class="details">
        <NodeDetails node={{ ...node, metrics: [] }} nowMs={endMs} onopen={(next) => session.go.open(next)} />
      </div>
    {/if}
  </div>
</section>

<style>
  .view {
    display: block;
    overflow: hidden auto;
    outline: none;
    background: var(--bg);
  }

  .column {
    max-inline-size: 1440px;
    margin-inline: auto;
    padding: 12px 16px 32px;
  }

  header,
  .notes {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: space-between;
    gap: 6px 10px;
    margin-block-end: 8px;
  }

  .bar-button {
    margin-inline-start: -8px;
  }

  h2 {
    flex: 1 1 200px;
    font-size: 19px;
    font-weight: 650;
    letter-spacing: -0.01em;
  }

  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, max(420px, 40%)), 1fr));
    gap: 12px;
    margin-block: 12px;
  }

  .charts > :global(.chart),
  .details {
    padding-block: 12px;
    border: 1px solid var(--line);
    border-radius: var(--radius-l);
    background: var(--surface);
  }
</style>
