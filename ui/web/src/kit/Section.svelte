<script lang="ts">
  import type { Snippet } from "svelte";

  interface Props {
    title: string;
    /** Number of entries, shown beside the title. */
    count?: number;
    /** A short text at the end of the title's line, for example a sum. */
    summary?: string;
    /** Explains `summary` in a tooltip. */
    summaryHint?: string;
    children: Snippet;
  }
  let { title, count, summary = "", summaryHint, children }: Props = $props();
</script>

<section>
  <h3>
    {title}{#if count !== undefined}<span>{count}</span>{/if}
    {#if summary !== ""}<span class="summary" title={summaryHint}>{summary}</span>{/if}
  </h3>
  {@render children()}
</section>

<style>
  section {
    padding: 14px 18px 4px;
  }

  h3 {
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 7px;
    margin: 0 0 6px;
  }

  span {
    color: var(--muted);
    font-weight: 400;
    font-variant-numeric: tabular-nums;
  }

  .summary {
    margin-inline-start: auto;
    color: var(--text);
    white-space: pre;
  }
</style>
