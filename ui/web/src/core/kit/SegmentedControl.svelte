<script lang="ts" generics="Value extends string">
  import Icon from "./Icon.svelte";
  import type { IconName } from "./icons";

  interface Choice {
    value: Value;
    label: string;
    icon?: IconName;
    title?: string;
  }
  interface Props {
    label: string;
    choices: readonly Choice[];
    chosen: readonly string[];
    onchoose: (value: Value) => void;
  }
  let { label, choices, chosen, onchoose }: Props = $props();
</script>

<div class="segments" role="group" aria-label={label}>
  {#each choices as choice (choice.value)}
    <button
      type="button"
      aria-pressed={chosen.includes(choice.value)}
      title={choice.title}
      onclick={() => onchoose(choice.value)}
    >
      {#if choice.icon}<Icon name={choice.icon} size={14} />{/if}<span>{choice.label}</span>
    </button>
  {/each}
</div>

<style>
  .segments {
    display: inline-flex;
    flex-wrap: wrap;
    max-inline-size: 100%;
    padding: 2px;
    border-radius: var(--radius);
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line);
  }

  button {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    block-size: 24px;
    padding-inline: 10px;
    border-radius: var(--radius-s);
    color: var(--muted);
    font-size: 12px;
    white-space: nowrap;
    transition:
      background var(--quick),
      color var(--quick);
  }

  button:has(:global(svg)) {
    padding-inline: 9px;
  }

  button:hover {
    color: var(--text);
  }

  button[aria-pressed="true"] {
    background: var(--chosen);
    color: var(--text);
    font-weight: 550;
    box-shadow:
      var(--shadow-s),
      0 0 0 1px var(--chosen-line);
  }
</style>
