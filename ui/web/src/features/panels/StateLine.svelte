<!-- The state of a node in one line, with links to its image, its host and its other parents. -->
<script lang="ts">
  import Icon from "../../core/kit/Icon.svelte";
  import { conditionsOf } from "../../core/model/condition";
  import { parentName } from "../../core/model/image";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import type { Card } from "../../core/model/url";
  import { strings } from "../../core/strings";

  interface Props {
    node: NodeSummary;
    onopen: (card: Card) => void;
  }
  let { node, onopen }: Props = $props();

  const conditions = $derived(conditionsOf(node));
</script>

{#if conditions.length + node.parents.length > 0}
  <ul>
    {#each conditions as { text, trouble } (text)}
      <li class={{ pill: trouble !== "", caution: trouble === "warn", danger: trouble === "danger" }}>
        {#if trouble !== ""}<Icon name="warn" size={13} />{/if}{text}
      </li>
    {/each}
    {#each node.parents as parent (`${parent.topologyId} ${parent.id}`)}
      {const { topologyId, id } = $derived(parent)}
      <li>
        <button type="button" class="link" onclick={() => onopen({ topologyId, id })}>
          <span>{strings.parentKinds[topologyId] ?? topologyId}</span>
          {parentName(node, parent)}
        </button>
      </li>
    {/each}
  </ul>
{/if}

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0 12px;
    font-size: 12px;
    line-height: 24px;
    overflow-wrap: anywhere;
  }

  button {
    text-align: start;
  }

  span {
    color: var(--muted);
  }

  .danger {
    background: var(--danger);
    color: var(--surface);
  }
</style>
