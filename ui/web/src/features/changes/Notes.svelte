<script lang="ts">
  import Icon from "../../core/kit/Icon.svelte";
  import type { Note } from "./notes";

  interface Props {
    notes: readonly Note[];
  }
  let { notes }: Props = $props();
</script>

{#if notes.length > 0}
  <div>
    {#each notes as { text, isProblem }, i (i)}
      <p class={["notice", { caution: isProblem }]}>
        <Icon name={isProblem ? "warn" : "clock"} size={14} /><span>{text}</span>
      </p>
    {/each}
  </div>
{/if}

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 6px;
    margin-block-end: 6px;
  }

  p {
    padding: 4px 10px 4px 8px;
    font-size: 12px;
  }

  p:not(.caution) {
    background: var(--surface-2);
    color: var(--muted);
  }
</style>
