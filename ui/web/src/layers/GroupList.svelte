<script lang="ts">
  import type { Palette } from "../scene/palette";
  import type { ShownGroup } from "./groups";
  import { hostOf } from "./legend";
  import { hasAllPairs } from "./selection";
  import { layerStrings } from "./strings";
  import { summaryOf } from "./summary";
  import { colourOf } from "./tags";

  interface Props {
    groups: readonly ShownGroup[];
    /** The groups of the selected node. */
    ofSelected: readonly ShownGroup[];
    pinned: ShownGroup | undefined;
    palette: Palette;
    /** Called with the id of a group, or with an empty text when the preview ends. */
    onpreview: (id: string) => void;
    onpin: (group: ShownGroup) => void;
  }
  let { groups, ofSelected, pinned, palette, onpreview, onpin }: Props = $props();

  /** Maximum number of rows, apart from the pinned group. */
  const ROWS_MAX = 100;

  /** While a node is selected, the list has only its groups, because the details leave little room for the map. */
  const rows = $derived.by(() => {
    const first = (ofSelected.length > 0 ? ofSelected : groups).slice(0, ROWS_MAX);
    return pinned && !first.includes(pinned) ? [pinned, ...first] : first;
  });

  // A row that disappears gets no event for the pointer that leaves it.
  $effect(() => () => onpreview(""));
</script>

<ul class="scroll">
  {#each rows as group (group.id)}
    {@const isPinned = group === pinned}
    {@const host = hostOf(group, groups)}
    <li>
      <button
        type="button"
        aria-pressed={isPinned}
        title="{group.name}: {isPinned ? layerStrings.unpin : layerStrings.pin}"
        onclick={() => onpin(group)}
        onpointerenter={() => onpreview(group.id)}
        onpointerleave={() => onpreview("")}
        onfocus={() => onpreview(group.id)}
        onblur={() => onpreview("")}
      >
        <span class="tag" style:background={colourOf(group, palette)}>{group.tag}</span>
        <span class="name truncate">{group.name}</span>
        {#if host}<span class="host truncate" title={group.host}>{host}</span>{/if}
        <span class="summary">{summaryOf(group)}</span>
        {#if isPinned && group.kind === "network" && !hasAllPairs(group)}
          <span class="summary">{layerStrings.tooManyPairs}</span>
        {/if}
      </button>
    </li>
  {/each}
  {#if ofSelected.length === 0 && groups.length > rows.length}<li class="more">
      {layerStrings.more(groups.length - rows.length)}
    </li>{/if}
</ul>

<style>
  ul {
    padding: 0 4px 4px;
    overscroll-behavior: contain;
    flex-basis: auto;
  }

  button {
    display: grid;
    grid-template-columns: minmax(26px, auto) minmax(0, 1fr) fit-content(35%);
    align-items: center;
    gap: 0 7px;
    inline-size: 100%;
    padding: 4px 8px;
    border-radius: var(--radius-s);
    text-align: start;
  }

  button:hover {
    background: var(--hover);
  }

  button:focus-visible {
    outline-offset: -2px;
  }

  [aria-pressed="true"],
  [aria-pressed="true"]:hover {
    background: var(--accent-soft);
    box-shadow: inset 0 0 0 1px var(--chosen-line);
  }

  .tag {
    padding-inline: 3px;
    border-radius: 4px;
    color: var(--surface);
    font-size: 11px;
    font-weight: 600;
    text-align: center;
  }

  .name {
    font-weight: 550;
  }

  .host,
  .summary,
  .more {
    color: var(--muted);
  }

  .summary {
    grid-column: 2 / -1;
    font-variant-numeric: tabular-nums;
    overflow-wrap: anywhere;
  }

  .more {
    padding: 4px 8px;
  }
</style>
