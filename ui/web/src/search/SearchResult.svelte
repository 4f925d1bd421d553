<!-- The number of found nodes and the buttons in the search box. -->
<script lang="ts">
  import type { Session } from "../session";
  import IconButton from "../kit/IconButton.svelte";
  import { viewStrings } from "../views/strings";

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
<IconButton
  icon="filter"
  label={viewStrings.searchOnlyFound}
  small
  aria-pressed={onlyFound}
  onclick={() => session.go.setOnlyFound(!onlyFound)}
/>
<IconButton icon="close" label={viewStrings.searchClear} small onclick={() => session.go.setQuery("")} />

<style>
  .found {
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }

  .none {
    color: var(--text);
    font-weight: 600;
  }
</style>
