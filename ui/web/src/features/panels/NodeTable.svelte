<script lang="ts">
  import { strings } from "../../core/strings";
  import type { Column } from "../../core/protocol/node-details";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import { NAME, sortRows, type Sort } from "../table/sort";
  import SortHead from "../table/SortHead.svelte";
  import { SteadyRows } from "../table/steady-rows.svelte";
  import ShowMore from "../../core/kit/ShowMore.svelte";
  import { defaultSort, nodeCell } from "./table";

  interface Props {
    label: string;
    columns: readonly Column[];
    nodes: readonly NodeSummary[];
    /** The current time by the peer's clock. */
    nowMs: number;
    onopen: (id: string) => void;
  }
  let { label, columns, nodes, nowMs, onopen }: Props = $props();

  /** Number of rows that are shown until the user asks for more. */
  const SHOWN = 5;

  let chosen = $state<Sort | null>(null);
  let all = $state(false);
  const steady = new SteadyRows();
  const sort = $derived(chosen ?? defaultSort(columns));
  const sortColumn = $derived(columns.find((column) => column.id === sort.columnId));
  const sorted = $derived(
    steady.apply(
      sortRows(
        nodes,
        (node) => (sortColumn ? nodeCell(node, sortColumn, nowMs).sort : node.label.toLowerCase()),
        sort.descending,
      ),
      ({ id }) => id,
      sort,
    ),
  );
  const shown = $derived(all ? sorted : sorted.slice(0, SHOWN));
  const numeric = $derived(
    new Set(
      columns
        .filter((column) => nodes.some((node) => nodeCell(node, column, nowMs).numeric))
        .map((column) => column.id),
    ),
  );
  const heads = $derived([
    { id: NAME, label: strings.name, numeric: false },
    ...columns.map((column) => ({ id: column.id, label: column.label, numeric: numeric.has(column.id) })),
  ]);
</script>

<table class="data-table" aria-label={label} {@attach steady.watch}>
  <SortHead {heads} {sort} onsort={(next) => (chosen = next)} />
  <tbody>
    {#each shown as node (node.id)}
      <tr>
        <th scope="row" title={node.label}>
          <button type="button" class="link truncate" onclick={() => onopen(node.id)}>{node.label}</button>
        </th>
        {#each columns as column (column.id)}
          {const value = $derived(nodeCell(node, column, nowMs))}
          <td class={{ numeric: numeric.has(column.id) }} title={value.title}>{value.text}</td>
        {/each}
      </tr>
    {/each}
  </tbody>
</table>
<ShowMore hidden={nodes.length - SHOWN} bind:open={all} />

<style>
  td {
    max-inline-size: 150px;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  /* The name takes the space that the values leave. */
  tbody th {
    inline-size: 100%;
    max-inline-size: 0;
  }

  .link {
    display: block;
    max-inline-size: 100%;
    outline-offset: -2px;
  }
</style>
