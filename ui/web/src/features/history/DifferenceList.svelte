<!-- The differences between two moments as text. The counts are also the legend of the marks on the map. -->
<script lang="ts">
  import MarkIcon from "../changes/MarkIcon.svelte";
  import Icon from "../../core/kit/Icon.svelte";
  import { MARKS } from "./compare";
  import type { Difference } from "../../core/model/past";
  import { historyStrings } from "./strings";

  interface Props {
    differences: readonly Difference[];
    onopen: (difference: Difference) => void;
  }
  let { differences, onopen }: Props = $props();

  /** Maximum number of listed differences of each kind. */
  const LISTED_MAX = 100;

  /** On narrow screens, the open list would cover the map. */
  let isOpen = $state(matchMedia("(width >= 1000px)").matches);
  const groups = $derived(
    MARKS.map((mark) => ({ mark, all: differences.filter((one) => one.mark === mark) })),
  );
  const listed = $derived(groups.flatMap(({ all }) => all.slice(0, LISTED_MAX)));
</script>

<section class="card" aria-label={historyStrings.differences}>
  <button type="button" class="counts" aria-expanded={isOpen} onclick={() => (isOpen = !isOpen)}>
    {#each groups as { mark, all } (mark)}
      <span class="count">
        <MarkIcon {mark} /><span><b>{all.length}</b> {historyStrings.marks[mark]}</span>
      </span>
    {/each}
    <Icon name={isOpen ? "up" : "chevron"} size={13} />
  </button>
  {#if isOpen && listed.length === 0}
    <p>{historyStrings.noDifferences}</p>
  {:else if isOpen}
    <ul>
      {#each listed as difference (Object.values(difference.of).join("\u0000"))}
        <li data-mark={difference.mark}>
          <button type="button" onclick={() => onopen(difference)}>
            <MarkIcon mark={difference.mark} />
            <span class="text">
              <span class="hidden-visually">{historyStrings.marks[difference.mark]}:</span>
              <b>{difference.label}</b>
              <span class="minor">{"id" in difference.of ? difference.host : historyStrings.connection}</span>
              {#each difference.notes as note, i (i)}<span class="minor note"> {note}</span>{/each}
            </span>
          </button>
        </li>
      {/each}
    </ul>
    {#if differences.length > listed.length}
      <p>{historyStrings.moreDifferences(differences.length - listed.length)}</p>
    {/if}
  {/if}
</section>

<style>
  section {
    inline-size: 296px;
    overflow: hidden;
  }

  button {
    display: flex;
    inline-size: 100%;
    text-align: start;
    outline-offset: -2px;
  }

  button:hover {
    background: var(--hover);
  }

  .counts {
    align-items: center;
    justify-content: space-between;
    padding: 8px 12px;
    border-radius: var(--radius-l);
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  .count {
    display: inline-flex;
    align-items: center;
  }

  ul,
  p {
    border-block-start: 1px solid var(--line);
  }

  ul {
    max-block-size: 32vh;
    padding: 4px 0;
    overflow-y: auto;
    scrollbar-width: thin;
  }

  li button {
    position: relative;
    padding: 5px 12px;
    line-height: 16px;
  }

  li :global(svg) {
    margin-block-start: 1px;
  }

  .text {
    min-inline-size: 0;
    overflow-wrap: anywhere;
  }

  p {
    color: var(--muted);
  }

  .note {
    display: block;
    margin-block-start: 2px;
  }

  p {
    padding: 10px 12px;
  }
</style>
