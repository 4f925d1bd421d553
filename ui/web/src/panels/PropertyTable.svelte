<script lang="ts">
  import { formatValue, truncate } from "../model/format";
  import type { MetadataTable } from "../model/node-details";
  import PropertyList from "./PropertyList.svelte";
  import ShowMore from "../kit/ShowMore.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    table: MetadataTable;
    nowMs: number;
  }
  let { table, nowMs }: Props = $props();

  const SHOWN = 5;
  const CELL_CHARS_MAX = 80;

  let all = $state(false);
  const shown = $derived(all ? table.rows : table.rows.slice(0, SHOWN));
  const list = $derived(table.type !== "multicolumn-table" || table.columns.length === 0);
  const rows = $derived(
    shown.map(({ id, entries }) => ({
      id,
      label: entries["label"] ?? id,
      value: entries["value"] ?? "",
      dataType: "",
      truncate: 0,
    })),
  );
</script>

{#if list}
  <PropertyList {rows} {nowMs} />
{:else}
  <table class="data-table" aria-label={table.label}>
    <thead>
      <tr>
        {#each table.columns as column (column.id)}<th scope="col">{column.label}</th>{/each}
      </tr>
    </thead>
    <tbody>
      {#each shown as row (row.id)}
        <tr>
          {#each table.columns as column (column.id)}
            {@const { text, title } = formatValue(column.dataType, row.entries[column.id] ?? "", nowMs)}
            <td {title}>{truncate(text, CELL_CHARS_MAX)}</td>
          {/each}
        </tr>
      {/each}
    </tbody>
  </table>
{/if}
<ShowMore hidden={table.rows.length - SHOWN} bind:open={all} />
{#if table.truncationCount > 0}<p class="footnote">{panelStrings.truncated(table.truncationCount)}</p>{/if}

<style>
  th,
  td {
    vertical-align: top;
    overflow-wrap: anywhere;
    white-space: normal;
  }
</style>
