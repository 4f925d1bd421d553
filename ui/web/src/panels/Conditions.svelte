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
    <li class={trouble}>
      {#if trouble !== ""}<Icon name="warn" size={13} />{/if}{text}
    </li>
  {/each}
</ul>

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: 6px;
    margin: 0;
    padding: 12px 18px 0;
    list-style: none;
  }

  li {
    display: inline-flex;
    align-items: center;
    gap: 5px;
    padding: 2px 9px;
    border-radius: 12px;
    background: var(--surface-2);
    font-size: 12px;
    line-height: 20px;
    font-variant-numeric: tabular-nums;
  }

  .warn {
    background: var(--warn-soft);
    color: var(--warn);
  }

  .danger {
    background: var(--danger);
    color: var(--surface);
  }
</style>
