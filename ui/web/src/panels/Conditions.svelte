<script lang="ts">
  import type { Condition } from "../model/condition";
  import Icon from "../kit/Icon.svelte";

  interface Props {
    conditions: readonly Condition[];
  }
  let { conditions }: Props = $props();
</script>

<ul>
  {#each conditions as { text, trouble } (text)}
    <li class="pill" class:caution={trouble === "warn"} class:danger={trouble === "danger"}>
      {#if trouble !== ""}<Icon name="warn" size={13} />{/if}{text}
    </li>
  {/each}
</ul>

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: 6px;
    padding: 12px 18px 0;
  }

  .danger {
    background: var(--danger);
    color: var(--surface);
  }
</style>
