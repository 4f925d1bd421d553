<script lang="ts">
  import type { MetadataTable } from "../../core/protocol/node-details";
  import PropertyList from "./PropertyList.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    table: MetadataTable;
    nowMs: number;
  }
  let { table, nowMs }: Props = $props();

  const rows = $derived(
    table.rows.map(({ id, entries }) => ({
      id,
      label: entries["label"] ?? id,
      value: entries["value"] ?? "",
      dataType: "",
      truncate: 0,
    })),
  );
</script>

<PropertyList {rows} {nowMs} />
{#if table.truncationCount > 0}<p class="footnote">{panelStrings.truncated(table.truncationCount)}</p>{/if}
