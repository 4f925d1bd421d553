<!-- The open charts, one below the other. They share the time axis and the time cursor. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { formatMoment } from "../history/times";
  import { formatMetric } from "../model/format";
  import type { Metric } from "../protocol/protocol";
  import { cardKey } from "../model/url";
  import { sampleAt } from "../panels/sparkline";
  import type { Session } from "../session";
  import type { Theme } from "../theme.svelte";
  import IconButton from "../kit/IconButton.svelte";
  import { CHARTS_MAX, keyOf, OpenCharts, parseChartIds, type ChartId } from "./address";
  import Chart from "./Chart.svelte";
  import { cursor } from "./cursor.svelte";
  import { Feed } from "./feed.svelte";
  import RangeChoice from "./RangeChoice.svelte";
  import { sharedSpan } from "./series";
  import { chartStrings } from "./strings";
  import TimeCursor from "./TimeCursor.svelte";

  interface Props {
    session: Session;
    theme: Theme;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, theme, nowMs }: Props = $props();

  let section = $state<HTMLElement>();
  const charts = $derived(new OpenCharts(session));
  // The session changes with each message of the peer. These values change only with the address.
  const address = $derived(session.setting("charts"));
  const list = $derived(parseChartIds(address));
  const rangeMs = $derived(charts.rangeMs);
  const view = $derived(session.state.view);
  const options = $derived(JSON.stringify([view.topologyId, view.options]));
  const endMs = $derived(session.isPast ? Date.parse(session.moment) : nowMs);

  /** The charts of one node share a feed. A feed keeps its samples while other charts open and close. */
  let feedsBefore: ReadonlyMap<string, Feed> = new Map();
  const feeds = $derived(
    (feedsBefore = new Map(
      list.map((chart) => [
        cardKey(chart),
        feedsBefore.get(cardKey(chart)) ?? new Feed({ topologyId: chart.topologyId, id: chart.id }),
      ]),
    )),
  );
  const rows = $derived(
    list.flatMap((chart) => {
      const feed = feeds.get(cardKey(chart));
      return feed
        ? [{ chart, feed, metric: metricOf(chart, feed), series: feed.seriesOf(chart.metricId) }]
        : [];
    }),
  );
  const span = $derived(
    sharedSpan(
      rows.map(({ series }) => series),
      rangeMs,
      endMs,
    ),
  );
  const cursorMs = $derived(
    cursor.atMs !== null && cursor.atMs >= span.fromMs ? Math.min(cursor.atMs, span.toMs) : null,
  );
  const valuesText = $derived(
    rows
      .map(({ feed, metric, series }) => {
        const sample = sampleAt(series.samples, cursorMs ?? span.toMs, series.gapMs);
        const value = sample ? formatMetric(metric.format, sample.value) : chartStrings.noValue;
        return `${feed.node?.label ?? ""} ${metric.label} ${value}`;
      })
      .join(", "),
  );

  $effect(() => {
    void options;
    const request = { rangeMs, moment: session.moment, endMs: () => endMs };
    const stops = [...feeds.values()].map((feed) =>
      untrack(() =>
        feed.watch({ ...request, options: feed.card.topologyId === view.topologyId ? view.options : {} }),
      ),
    );
    return () => stops.forEach((stop) => stop());
  });

  /** The button that closes a chart disappears with it, so the focus moves to the charts that remain. */
  function close(chart: ChartId): void {
    charts.toggle(chart);
    section?.focus();
  }

  function metricOf({ metricId }: ChartId, feed: Feed): Pick<Metric, "label" | "format"> {
    return (
      feed.node?.metrics.find(({ id }) => id === metricId) ?? {
        label: feed.isLoaded ? metricId : "",
        format: "",
      }
    );
  }
</script>

{#if rows.length > 0}
  <section
    class="dock"
    bind:this={section}
    tabindex="-1"
    id="charts"
    aria-label={chartStrings.title}
    style:--count={rows.length}
  >
    <header>
      <h2>{chartStrings.title}</h2>
      {#if session.hasPast}<RangeChoice {charts} />{/if}
      {#if session.isPast}<span class="past">{chartStrings.until(formatMoment(endMs, nowMs))}</span>{/if}
      <p class="minor truncate not-on-screens">
        {rows.length < CHARTS_MAX ? chartStrings.addHint : chartStrings.full(CHARTS_MAX)}
      </p>
      <IconButton
        icon="close"
        label={chartStrings.closeAll}
        class="not-on-screens"
        onclick={() => charts.closeAll()}
      />
    </header>
    <div class="scroller">
      <div class="charts">
        {#each rows as { chart, feed, metric, series }, i (keyOf(chart))}
          <Chart
            {feed}
            {metric}
            {series}
            {span}
            {cursorMs}
            palette={theme.palette}
            hasTimes={i === rows.length - 1}
            onopen={() => session.go.open(feed.card, true)}
            onclose={() => close(chart)}
          />
        {/each}
        <TimeCursor {span} {cursorMs} {nowMs} {valuesText} />
      </div>
    </div>
  </section>
{/if}

<style>
  section {
    block-size: min(52vh, 170px + var(--count) * 80px);
    min-block-size: 130px;
    outline-offset: -2px;
    isolation: isolate;
    border-color: var(--line-strong);
  }

  header {
    display: flex;
    align-items: center;
    gap: 12px;
    padding: 5px 9px 1px 16px;
    font-size: 12px;
    white-space: nowrap;
  }

  header > :global(:not(p)) {
    flex: none;
  }

  .past {
    color: var(--past);
    font-weight: 550;
  }

  header > :global(.icon-button) {
    margin-inline-start: auto;
  }

  .scroller {
    flex: 1;
    overflow: hidden auto;
    scrollbar-width: thin;
  }

  .charts {
    position: relative;
    display: flex;
    flex-direction: column;
    min-block-size: 100%;
  }

  @media (width < 560px) {
    p,
    .past {
      display: none;
    }
  }
</style>
