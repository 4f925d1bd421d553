<script lang="ts" generics="Row">
  import type { Snippet } from "svelte";
  import { keyed } from "./rows";
  import { changeStrings } from "./strings";

  interface Props {
    label: string;
    /** The titles of the columns. */
    head: readonly string[];
    rows: readonly Row[];
    keyOf: (row: Row) => string;
    /**
     * The cells of a row. They can use the classes `minor` (small and pale), `tight` (one line) and
     * `line` (a whole line on narrow screens). A `th` names the row.
     */
    cells: Snippet<[Row]>;
  }
  let { label, head, rows, keyOf, cells }: Props = $props();

  /** Number of rows that appear at once. A response can have thousands, and their ages change all the time. */
  const PAGE_ROWS = 100;

  let limit = $state(PAGE_ROWS);
  const all = $derived(keyed(rows, keyOf));
</script>

<table class="data-table" aria-label={label}>
  <thead>
    <tr>
      {#each head as title (title)}<th scope="col">{title}</th>{/each}
    </tr>
  </thead>
  <tbody>
    {#each all.slice(0, limit) as { key, row } (key)}
      <tr>{@render cells(row)}</tr>
    {/each}
  </tbody>
</table>
{#if rows.length > limit}
  <button type="button" class="button" onclick={() => (limit += PAGE_ROWS)}>
    {changeStrings.more(rows.length - limit)}
  </button>
{/if}

<style>
  tbody :global(:is(th, td)) {
    padding-block: 5px;
    vertical-align: baseline;
    white-space: normal;
  }

  tbody tr:hover {
    background: var(--surface-2);
  }

  tbody :global(.tight) {
    white-space: nowrap;
  }

  .button {
    margin-block-start: 8px;
  }

  /* On narrow screens each row is a small card. */
  @container (width < 760px) {
    table,
    tbody {
      display: block;
    }

    table thead {
      position: absolute;
      clip-path: inset(50%);
      inline-size: 1px;
      overflow: hidden;
    }

    table :global(tr) {
      display: flex;
      flex-wrap: wrap;
      align-items: baseline;
      gap: 2px 8px;
      padding-block: 7px;
    }

    table :global(tr > :is(th, td):nth-child(n)) {
      min-inline-size: 0;
      padding: 0;
      overflow-wrap: anywhere;
    }

    tbody :global(.line) {
      flex-basis: 100%;
    }

    tbody :global(td:empty) {
      display: none;
    }
  }
</style>
