<script lang="ts">
  import type { Snippet } from "svelte";
  import Icon from "./Icon.svelte";

  interface Props {
    title: string;
    /** Number of entries, shown beside the title. */
    count?: number;
    /** A short text at the end of the title's line, for example a sum. */
    summary?: string;
    /** Explains `summary` in a tooltip. */
    summaryHint?: string;
    /** Whether the title is a button. The section is then closed at first. */
    isCollapsible?: boolean;
    children: Snippet;
  }
  let { title, count, summary = "", summaryHint, isCollapsible = false, children }: Props = $props();

  let isOpen = $state(false);
</script>

<section>
  <h3>
    {#if isCollapsible}
      <button type="button" aria-expanded={isOpen} onclick={() => (isOpen = !isOpen)}>
        <Icon name={isOpen ? "up" : "chevron"} size={13} />{title}
      </button>
    {:else}{title}{/if}
    {#if count !== undefined}<span>{count}</span>{/if}
    {#if summary !== ""}<span class="summary" title={summaryHint}>{summary}</span>{/if}
  </h3>
  {#if isOpen || !isCollapsible}{@render children()}{/if}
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

  section:has(> h3 > button) {
    padding-block: 4px 0;
  }

  h3:last-child {
    margin: 0;
  }

  button {
    padding-block: 4px;
    font-weight: inherit;
  }

  button > :global(svg) {
    display: inline;
    margin-inline-end: 5px;
    vertical-align: -2px;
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
