<!-- The number of found nodes and the buttons in the search box. -->
<script lang="ts">
  import type { Session } from "../../core/session/session";
  import IconButton from "../../core/kit/IconButton.svelte";
  import { get, optionsAt, searchUrl } from "../../core/net/api";
  import { idsOf, parseResult } from "../../core/protocol/search";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    session: Session;
    found: number;
  }
  let { session, found }: Props = $props();

  const { onlyFound, topologyId, query, options } = $derived(session.state.view);
  const hidesStopped = $derived(
    (options["stopped"] ?? "running") === "running" && (session.topology?.filteredCount ?? 0) > 0,
  );
  const urlWithStopped = $derived(
    hidesStopped
      ? searchUrl(
          document.baseURI,
          topologyId,
          optionsAt({ ...options, stopped: "both" }, session.moment),
          query,
        )
      : "",
  );

  let withStopped = $state.raw<string[]>([]);
  const stopped = $derived(withStopped.filter((id) => !session.state.nodes.has(id)));

  $effect(() => {
    withStopped = [];
    if (urlWithStopped === "") return undefined;
    const off = new AbortController();
    void get(urlWithStopped, off.signal).then((response) => {
      if (response.type === "ok") withStopped = [...idsOf(parseResult(response.body, query))];
    });
    return () => off.abort();
  });
</script>

<span class={["found minor", { none: found === 0 }]} role="status">
  {viewStrings.searchFound(found, session.state.nodes.size)}
</span>
{#if stopped.length > 0}
  <button type="button" class="found link" onclick={() => session.go.setOption("stopped", "both")}>
    {viewStrings.searchStopped(stopped.length)}
  </button>
{/if}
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
