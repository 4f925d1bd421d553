<script lang="ts" generics="Value extends string">
  import Icon from "./Icon.svelte";
  import type { IconName } from "./icons";

  interface Choice {
    value: Value;
    label: string;
    icon?: IconName;
    title?: string;
    badge?: string;
  }
  interface Props {
    label: string;
    choices: readonly Choice[];
    /** The chosen values. There can be several if the choices belong to an option group with `union`. */
    chosen: readonly string[];
    onchoose: (value: Value) => void;
    /** Gets the choice that has the pointer or the focus, and `null` afterwards. */
    onpreview?: (value: Value | null) => void;
  }
  let { label, choices, chosen, onchoose, onpreview }: Props = $props();
</script>

<div class="segments" role="group" aria-label={label}>
  {#each choices as choice (choice.value)}
    <button
      type="button"
      aria-pressed={chosen.includes(choice.value)}
      title={choice.title}
      onclick={() => onchoose(choice.value)}
      onpointerenter={() => onpreview?.(choice.value)}
      onpointerleave={() => onpreview?.(null)}
      onfocus={() => onpreview?.(choice.value)}
      onblur={() => onpreview?.(null)}
    >
      {#if choice.icon}<Icon name={choice.icon} size={14} />{/if}<span>{choice.label}</span
      >{#if choice.badge}<span class="badge">{choice.badge}</span>{/if}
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

  button[aria-pressed="true"] .badge {
    color: inherit;
  }

  .badge {
    color: var(--muted);
    font-weight: 400;
    font-variant-numeric: tabular-nums;
  }
</style>
