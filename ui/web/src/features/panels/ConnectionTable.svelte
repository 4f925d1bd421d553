<script lang="ts">
  import { formatNumber, formatRate } from "../../core/format";
  import { sortRows, type Sort } from "../table/sort";
  import type { Card } from "../../core/model/url";
  import IconButton from "../../core/kit/IconButton.svelte";
  import SortHead from "../table/SortHead.svelte";
  import { SteadyRows } from "../table/steady-rows.svelte";
  import type { ConnectionRow, PortRow } from "./connections";
  import ShowMore from "../../core/kit/ShowMore.svelte";
  import { panelStrings } from "./strings";

  interface Group {
    id: string;
    /** The port that the rows of this group use. Without it, each row shows its own port. */
    port: PortRow | null;
    rows: readonly ConnectionRow[];
  }
  interface Props {
    label: string;
    groups: readonly Group[];
    onopen: (card: Card) => void;
  }
  let { label, groups, onopen }: Props = $props();

  /** Number of groups, and of rows in each group, that are shown until the user asks for more. */
  const SHOWN = 6;

  const KEYS: Readonly<Record<string, (row: ConnectionRow) => number | string>> = {
    name: ({ label }) => label.toLowerCase(),
    count: ({ count }) => count ?? "",
    open: ({ open }) => open ?? "",
    sent: ({ sent }) => sent ?? "",
    received: ({ received }) => received ?? "",
  };
  const HEADS = Object.entries(panelStrings.connectionColumns).map(([id, title]) => ({
    id,
    label: title,
    numeric: id !== "name",
  }));

  /** The initial order: the rows with the most traffic first. No column shows this order. */
  const BY_TRAFFIC: Sort = { columnId: "", descending: true };
  const weight = ({ count, sent, received }: ConnectionRow): number =>
    (sent ?? 0) + (received ?? 0) + (count ?? 0) / 1e6;

  let sort = $state<Sort>(BY_TRAFFIC);
  let all = $state(false);
  const steady = new SteadyRows();

  const sorted = $derived.by(() => {
    const key = KEYS[sort.columnId] ?? weight;
    const rows = groups.flatMap((group) => sortRows(group.rows, key, sort.descending));
    const held = steady.apply(rows, ({ id }) => id, sort);
    const places = new Map(held.map((row, i) => [row.id, i]));
    const place = (row: ConnectionRow): number => places.get(row.id) ?? 0;
    return groups.map((group) => ({ ...group, rows: [...group.rows].sort((a, b) => place(a) - place(b)) }));
  });
  const first = $derived(
    sorted.slice(0, SHOWN).map((group) => ({ ...group, rows: group.rows.slice(0, SHOWN) })),
  );
  const count = (list: readonly Group[]): number =>
    list.reduce((sum, { rows }) => sum + Math.max(1, rows.length), 0);
</script>

<table class="data-table" aria-label={label} {@attach steady.watch}>
  <SortHead heads={HEADS} {sort} onsort={(next) => (sort = next)} />
  {#each all ? sorted : first as { id, port, rows } (id)}
    <tbody>
      {#if port}
        {const note = $derived(panelStrings.portNote(port.listener, rows.length))}
        <tr class="port">
          <th scope="rowgroup" colspan={HEADS.length}>
            <b>{port.socket || panelStrings.port(port.protocol, port.port)}</b>
            {#if note !== ""}<span class="minor">{note}</span>{/if}
          </th>
        </tr>
      {/if}
      {#each rows as row (row.id)}
        {const { node, edge } = $derived(row)}
        {const notes = $derived(
          [panelStrings.viaService(row.service), panelStrings.requestNote(row.requests)].filter(Boolean),
        )}
        <tr>
          <th scope="row" title={row.minor === "" ? row.label : `${row.label}, ${row.minor}`}>
            <span class="name">
              {#if edge}<IconButton
                  icon="edge"
                  label={panelStrings.edgeDetailsOf(row.label)}
                  small
                  size={14}
                  onclick={() => onopen(edge)}
                />{/if}
              {#if node}<button type="button" class="link" onclick={() => onopen(node)}>
                  {row.label}
                </button>{:else}<span>{row.label}</span>{/if}
              {#if !port && row.port > 0}<span class="at">
                  {panelStrings.port(row.protocol, row.port)}
                </span>{/if}
              {#if !port && row.socket !== ""}<span class="minor" title={row.socket}>{row.socket}</span>{/if}
              {#if row.minor !== ""}<span class="minor">{row.minor}</span>{/if}
            </span>
          </th>
          <td class="numeric">{row.count === null ? "" : formatNumber(row.count)}</td>
          <td class="numeric">{row.open === null ? "" : formatNumber(row.open)}</td>
          <td class="numeric">{row.sent === null ? "" : formatRate(row.sent)}</td>
          <td class="numeric">{row.received === null ? "" : formatRate(row.received)}</td>
        </tr>
        {#if notes.length > 0}<tr class="requests minor">
            <td colspan={HEADS.length}>{notes.join(" · ")}</td>
          </tr>{/if}
      {/each}
    </tbody>
  {/each}
</table>
<ShowMore hidden={count(sorted) - count(first)} bind:open={all} />

<style>
  /* The name takes the space that the numbers leave. */
  tbody th {
    inline-size: 100%;
    max-inline-size: 0;
  }

  .port th {
    overflow-wrap: anywhere;
    white-space: normal;
  }

  .port + tr {
    border-block-start: 0;
  }

  .port + tr th,
  .port ~ tr th {
    padding-inline-start: 10px;
  }

  .requests {
    border: 0;
  }

  .requests td {
    padding-block: 0 5px;
    padding-inline-start: 34px;
  }

  .name {
    display: flex;
    align-items: center;
    gap: 5px;
  }

  /* If there is not enough space, the secondary text gets shorter first, and then the name. */
  .name > :is(.link, span) {
    flex: 0 1 auto;
    min-inline-size: 0;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .name > .at {
    flex-shrink: 0;
  }

  .name > .minor {
    flex-shrink: 9999;
  }

  .at {
    color: var(--muted);
  }

  .name > :global(.icon-button) {
    margin-block: -2px;
  }

  .link:focus-visible {
    outline-offset: -2px;
  }

  /* On a phone, cut names would all look the same. So the names also get the space of the two counts. */
  @media (width < 560px) {
    table :global(tr > :is(:nth-child(2), :nth-child(3))),
    .name > .minor {
      display: none;
    }

    .name > .link {
      white-space: normal;
      overflow-wrap: anywhere;
    }
  }
</style>
