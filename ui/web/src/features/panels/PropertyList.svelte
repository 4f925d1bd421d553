<script lang="ts">
  import Links from "../../core/links/Links.svelte";
  import { parseLinks, URLS } from "../../core/links/urls";
  import { formatValue, truncate } from "../../core/format";
  import type { MetadataRow } from "../../core/protocol/protocol";
  import CopyButton from "../../core/kit/CopyButton.svelte";

  interface Props {
    rows: readonly Pick<MetadataRow, "id" | "label" | "value" | "dataType" | "truncate">[];
    nowMs: number;
  }
  let { rows, nowMs }: Props = $props();

  /** Maximum length of a value if the peer sets no limit. Longer values are cut, and the tooltip shows the whole value. */
  const VALUE_CHARS_MAX = 240;
  /** Long names, such as those of labels, can continue on the next line after these characters. */
  const BREAKS = /(?<=[._/-])/;
</script>

<dl>
  {#each rows as row (row.id)}
    {const { text, title } = $derived(formatValue(row.dataType, row.value, nowMs))}
    {const links = $derived(row.dataType === URLS ? parseLinks(row.value) : [])}
    <div>
      <dt>
        {#each row.label.split(BREAKS) as part, i (i)}{part}<wbr />{/each}
      </dt>
      <dd>
        {#if links.length > 0}
          <span class="links"><Links {links} /></span>
        {:else}
          <span {title}>{truncate(text, row.truncate || VALUE_CHARS_MAX)}</span>
        {/if}
        {#if row.value !== ""}<CopyButton text={row.value} what={row.label} />{/if}
      </dd>
    </div>
  {/each}
</dl>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(72px, 34%) minmax(0, 1fr);
    gap: 14px;
    padding-block: 2px;
  }

  dt {
    color: var(--muted);
    overflow-wrap: anywhere;
  }

  dd {
    display: flex;
    align-items: start;
    gap: 4px;
  }

  dd > span {
    min-inline-size: 0;
    overflow-wrap: anywhere;
    font-variant-numeric: tabular-nums;
  }

  /* Links are higher than a line of text. */
  .links {
    margin-block: -3px;
  }

  /* Devices with a mouse show the buttons only where the pointer or the focus is. */
  @media (hover: hover) {
    div:not(:hover, :focus-within) dd > :global(button) {
      opacity: 0;
    }
  }
</style>
