<script lang="ts">
  import { clickSort, type Sort } from "./sort";

  interface Props {
    heads: readonly { id: string; label: string; numeric: boolean }[];
    sort: Sort;
    /** Called with the new order after a click on a column. */
    onsort: (sort: Sort) => void;
  }
  let { heads, sort, onsort }: Props = $props();

  function ariaSort(columnId: string): "ascending" | "descending" | undefined {
    if (columnId !== sort.columnId) return undefined;
    return sort.descending ? "descending" : "ascending";
  }
</script>

<thead>
  <tr aria-rowindex="1">
    {#each heads as head, i (i)}
      <th scope="col" class={{ numeric: head.numeric }} aria-sort={ariaSort(head.id)}>
        <button
          type="button"
          class="minor truncate"
          title={head.label}
          onclick={() => onsort(clickSort(sort, head))}
        >
          {head.label}
        </button>
      </th>
    {/each}
  </tr>
</thead>

<style>
  button {
    max-inline-size: 100%;
    border-radius: 3px;
    outline-offset: -2px;
  }

  button:hover,
  [aria-sort] button {
    color: var(--text);
  }

  [aria-sort="ascending"] button::after {
    content: " ↑" / "";
  }

  [aria-sort="descending"] button::after {
    content: " ↓" / "";
  }
</style>
