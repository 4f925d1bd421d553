<script lang="ts">
  import type { RelationEnd, Relation } from "../../core/protocol/edge-details";
  import { traffic } from "../../core/protocol/edges";
  import { formatAge, formatNumber, formatRate } from "../../core/format";
  import { sortRows, type Sort } from "../table/sort";
  import type { Card } from "../../core/model/url";
  import SortHead from "../table/SortHead.svelte";
  import { SteadyRows } from "../table/steady-rows.svelte";
  import ShowMore from "../../core/kit/ShowMore.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    relations: readonly Relation[];
    /** The current time by the peer's clock. */
    nowMs: number;
    onopen: (card: Card) => void;
  }
  let { relations, nowMs, onopen }: Props = $props();

  /** Number of relations that are shown until the user asks for more. */
  const SHOWN = 5;

  const KEYS: Readonly<Record<string, (relation: Relation) => number | string>> = {
    client: ({ client }) => client.label.toLowerCase(),
    server: ({ server }) => server.label.toLowerCase(),
    port: ({ port }) => port,
    open: ({ open }) => open ?? "",
    traffic: (relation) => traffic(relation) ?? "",
  };
  const HEADS = Object.entries(panelStrings.relationColumns).map(([id, label]) => ({
    id,
    label,
    numeric: id === "open" || id === "traffic",
  }));

  let sort = $state<Sort>({ columnId: "open", descending: true });
  let all = $state(false);
  const steady = new SteadyRows();
  const sorted = $derived(
    steady.apply(sortRows(relations, KEYS[sort.columnId] ?? (() => 0), sort.descending), idOf, sort),
  );
  const shown = $derived(all ? sorted : sorted.slice(0, SHOWN));

  /** Relations have no ids, but two relations differ in at least one of these values. */
  function idOf({ client, server, protocol, port, socket, address, via, service }: Relation): string {
    return JSON.stringify([client, server, protocol, port, socket, address, via, service]);
  }

  function note(relation: Relation): string {
    const { lastSeenMs } = relation;
    return panelStrings.relationNote(relation, lastSeenMs === null ? "" : formatAge(nowMs - lastSeenMs));
  }
</script>

{#snippet end({ label, host, node }: RelationEnd)}
  {#if node}<button type="button" class="link" onclick={() => onopen(node)}>
      {label}
    </button>{:else}{label}{/if}
  {#if host !== ""}<span class="minor">{host}</span>{/if}
{/snippet}

<table class="data-table" aria-label={panelStrings.relations} {@attach steady.watch}>
  <SortHead heads={HEADS} {sort} onsort={(next) => (sort = next)} />
  {#each shown as relation, i (i)}
    {const more = $derived(note(relation))}
    {const bytes = $derived(traffic(relation))}
    <tbody class={{ faint: relation.fading }}>
      <tr>
        <th
          scope="row"
          class="end"
          title={panelStrings.relationOn(relation.client.label, relation.client.host)}
        >
          {@render end(relation.client)}
        </th>
        <td class="end" title={panelStrings.relationOn(relation.server.label, relation.server.host)}>
          {@render end(relation.server)}
        </td>
        <td>{panelStrings.relationPort(relation.protocol, relation.port)}</td>
        <td class="numeric">{relation.open === null ? "" : formatNumber(relation.open)}</td>
        <td class="numeric">{bytes === null ? "" : formatRate(bytes)}</td>
      </tr>
      {#if more !== ""}<tr class="more minor"><td colspan={HEADS.length}>{more}</td></tr>{/if}
    </tbody>
  {/each}
</table>
<ShowMore hidden={relations.length - SHOWN} bind:open={all} />

<style>
  th,
  td {
    padding-block-end: 2px;
    vertical-align: top;
  }

  td:not(:first-child) {
    padding-inline-start: 10px;
  }

  .more {
    border: 0;
  }

  /* Long names wrap. They are not cut, because the name of a process ends with its pid. */
  .end {
    inline-size: 50%;
    white-space: normal;
    overflow-wrap: anywhere;
  }

  .end .minor {
    display: block;
  }

  .link:focus-visible {
    outline-offset: -2px;
  }

  .more td {
    padding-block: 0 5px;
    white-space: normal;
    overflow-wrap: anywhere;
  }

  .faint :is(th, td) {
    color: var(--muted);
  }
</style>
