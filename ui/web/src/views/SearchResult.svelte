<!-- The number of found nodes and the buttons in the search box. -->
<script lang="ts">
  import type { Session } from "../session";
  import Icon from "../kit/Icon.svelte";
  import { viewStrings } from "./strings";

  interface Props {
    session: Session;
    found: number;
  }
  let { session, found }: Props = $props();

  const { onlyFound } = $derived(session.state.view);
</script>

<span class="found minor" class:none={found === 0} role="status">
  {viewStrings.searchFound(found, session.state.nodes.size)}
</span>
<button
  type="button"
  aria-label={viewStrings.searchOnlyFound}
  title={viewStrings.searchOnlyFound}
  aria-pressed={onlyFound}
  onclick={() => session.go.setOnlyFound(!onlyFound)}
>
  <Icon name="filter" size={13} />
</button>
<button type="button" aria-label={viewStrings.searchClear} onclick={() => session.go.setQuery("")}>
  <Icon name="close" size={13} />
</button>

<style>
  .found {
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }

  .none {
    color: var(--text);
    font-weight: 600;
  }

  button {
    display: grid;
    place-items: center;
    inline-size: 24px;
    block-size: 24px;
    border-radius: 4px;
    color: var(--muted);
  }

  button:hover {
    background: var(--hover);
    color: var(--text);
  }

  button[aria-pressed="true"] {
    background: var(--accent-soft);
    color: var(--accent);
  }
</style>
