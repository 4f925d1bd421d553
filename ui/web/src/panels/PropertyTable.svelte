<script lang="ts">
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

  let all = $state(false);
  const shown = $derived(all ? table.rows : table.rows.slice(0, SHOWN));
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

<PropertyList {rows} {nowMs} />
<ShowMore hidden={table.rows.length - SHOWN} bind:open={all} />
{#if table.truncationCount > 0}<p class="footnote">{panelStrings.truncated(table.truncationCount)}</p>{/if}
