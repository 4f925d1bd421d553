<script lang="ts">
  import type { EdgeDetail } from "../../core/protocol/edge-details";
  import { formatAge, formatMicros, formatNumber, formatPercent, formatRate } from "../../core/format";
  import type { Card } from "../../core/model/url";
  import MetricCard from "./MetricCard.svelte";
  import RelationTable from "./RelationTable.svelte";
  import PropertyList from "./PropertyList.svelte";
  import Section from "../../core/kit/Section.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    edge: EdgeDetail;
    /** The current time by the peer's clock. */
    nowMs: number;
    onopen: (card: Card) => void;
  }
  let { edge, nowMs, onopen }: Props = $props();

  /** Whether one end of the edge is outside the mesh. Then each relation has an end without a host. */
  const outside = $derived(
    edge.relations.length > 0 &&
      edge.relations.every(({ client, server }) => client.host === "" || server.host === ""),
  );
  const age = $derived(edge.lastSeenMs === null ? "" : formatAge(nowMs - edge.lastSeenMs));
  const { requests } = $derived(edge);
  const services = $derived(new Set(edge.relations.flatMap(({ service }) => service || []).sort()));
  const tiles = $derived(
    [
      requests?.rate && requests.errorPercent === null
        ? { label: panelStrings.edgeErrors, value: panelStrings.edgeErrorsUnknown }
        : null,
      tile(panelStrings.edgeOpen, edge.open, formatNumber),
      tile(panelStrings.edgeRtt, edge.rttMicros, formatMicros),
      tile(panelStrings.edgeSent(edge.target.label), edge.sent, formatRate),
      tile(panelStrings.edgeReceived(edge.target.label), edge.received, formatRate),
    ].filter((entry) => entry !== null),
  );
  const rows = $derived(
    [
      row("services", panelStrings.edgeServices, [...services].join(", ")),
      row("protocol", panelStrings.edgeProtocol, requests ? panelStrings.requestProtocol(requests) : ""),
      row("error", panelStrings.edgeErrorCode, requests ? panelStrings.errorCode(requests) : ""),
      row("waiting", panelStrings.edgeWaiting, requests ? panelStrings.waiting(requests) : ""),
      figure(panelStrings.edgeLatency(50), requests?.percentiles[0], formatMicros),
      figure(panelStrings.edgeLatency(99), requests?.percentiles[2], formatMicros),
      figure(panelStrings.edgeClientErrors(requests?.protocol), requests?.clientErrorPercent, formatPercent),
      figure(panelStrings.edgeRequestsTotal, requests?.total, formatNumber),
      figure(panelStrings.edgeErrorsTotal, requests?.totalErrors, formatNumber),
      row("opened", panelStrings.edgeOpened, edge.opened === null ? "" : formatNumber(edge.opened)),
      ...edge.counters.map(({ id, label, value }) => row(id, label, formatNumber(value))),
      row("first", panelStrings.edgeFirstSeen, instant(edge.firstSeenMs), "datetime"),
      row("last", panelStrings.edgeLastSeen, instant(edge.lastSeenMs), "datetime"),
      row("by", panelStrings.edgeSeenBy, edge.seenBy.join(", ")),
    ].filter(({ value }) => value !== ""),
  );

  function tile(label: string, value: number | null, format: (value: number) => string) {
    return value === null ? null : { label, value: format(value) };
  }

  function figure(label: string, value: number | null | undefined, format: (value: number) => string) {
    return row(label, label, typeof value === "number" ? format(value) : "");
  }

  function row(id: string, label: string, value: string, dataType = "") {
    return { id, label, value, dataType, truncate: 0 };
  }

  function instant(atMs: number | null): string {
    return atMs === null ? "" : new Date(atMs).toISOString();
  }
</script>

<p class={["status minor", { confirmed: edge.confirmed }]}>
  <span class="mark" aria-hidden="true"></span>
  {#if edge.confirmed}{panelStrings.edgeConfirmed}{:else}{outside
      ? panelStrings.edgeOutside
      : panelStrings.edgeOneSided}{/if}
</p>
{#if edge.stale && edge.stale.state !== "unknown"}<p class="status fading minor">
    <span class="mark" aria-hidden="true"></span>{panelStrings.edgeStale[edge.stale.state](
      formatAge(nowMs - edge.stale.sinceMs),
    )}
  </p>{:else if edge.fading}<p class="status fading minor">
    <span class="mark" aria-hidden="true"></span>{panelStrings.edgeFading(age)}
  </p>{/if}

{#if tiles.length + edge.metrics.length > 0}
  <div class="tiles">
    {#each edge.metrics as metric (metric.id)}<MetricCard {metric} />{/each}
    {#each tiles as { label, value } (label)}<div class="tile">
        <span class="minor truncate" title={label}>{label}</span><b>{value}</b>
      </div>{/each}
  </div>
{/if}

{#if edge.relations.length > 0}
  <Section title={panelStrings.relations} count={edge.relations.length + edge.overflow}>
    <RelationTable relations={edge.relations} {nowMs} {onopen} />
    {#if edge.overflow > 0}<p class="footnote">{panelStrings.relationsMore(edge.overflow)}</p>{/if}
  </Section>
{/if}

{#if rows.length > 0}
  <Section title={panelStrings.info}><PropertyList {rows} {nowMs} /></Section>
{/if}

<style>
  .status {
    display: flex;
    gap: 8px;
    margin: 12px 18px 0;
  }

  .status + .status {
    margin-block-start: 4px;
  }

  /* The mark is full if both ends report the edge, and half full if only one does. It is empty if the edge is fading or
     stale. So users can distinguish the marks without colour. */
  .mark {
    flex: none;
    inline-size: 9px;
    block-size: 9px;
    margin-block-start: 4px;
    border: 1.5px solid var(--muted);
    border-radius: 50%;
    background: linear-gradient(90deg, var(--muted) 50%, transparent 50%);
  }

  .confirmed .mark {
    border-color: var(--ok);
    background: var(--ok);
  }

  .fading {
    color: var(--warn);
  }

  .fading .mark {
    border-color: var(--warn);
    background: none;
  }

  .tiles {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
    gap: 8px;
    margin: 12px 18px 0;
  }

  .tile {
    display: grid;
    align-content: start;
    gap: 1px;
    padding: 7px 11px;
    border-radius: var(--radius);
    background: var(--surface-2);
  }

  b {
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }
</style>
