<script lang="ts">
  import { untrack } from "svelte";
  import { sameCard } from "../../core/model/url";
  import type { Session } from "../../core/session/session";
  import type { RowNodes } from "./responses";
  import { cardOf } from "./on-map";

  interface Props {
    session: Session;
    nodes: RowNodes;
    label: string;
  }
  let { session, nodes, label }: Props = $props();

  const { topologyId } = $derived(session.state.view);
  const card = $derived.by(() => {
    // New metrics change the nodes, but not the graph.
    void session.graph;
    return cardOf(nodes, { topologyId, nodes: untrack(() => session.allNodes) });
  });
</script>

<!-- Selects the node or the edge of a row. Something that no longer exists has only its name. -->
{#if card}
  <button
    type="button"
    class="link"
    aria-current={sameCard(card, session.card) || undefined}
    onclick={() => session.go.open(card, true)}
  >
    {label}
  </button>
{:else}{label}{/if}

<style>
  button {
    baseline-source: first;
    overflow-wrap: anywhere;
  }

  [aria-current] {
    background: var(--accent-soft);
    box-shadow: 0 0 0 3px var(--accent-soft);
  }
</style>
