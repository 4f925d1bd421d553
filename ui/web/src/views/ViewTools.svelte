<script lang="ts">
  import type { Session } from "../session";
  import { viewStrings } from "./strings";
  import Icon from "../kit/Icon.svelte";
  import { MODE_KEYS } from "./mode-keys";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  const choices = [
    { mode: "map", icon: "map", label: viewStrings.asMap },
    { mode: "table", icon: "table", label: viewStrings.asTable },
    { mode: "resources", icon: "resources", label: viewStrings.asResources },
    { mode: "honeycomb", icon: "honeycomb", label: viewStrings.asHoneycomb },
  ] as const;
</script>

<div class="segments" role="group" aria-label={viewStrings.showAs}>
  {#each choices as { mode, icon, label } (label)}
    <button
      type="button"
      aria-pressed={session.mode === mode}
      title="{label} ({MODE_KEYS[mode]})"
      onclick={() => session.go.setMode(mode)}><Icon name={icon} size={14} /><span>{label}</span></button
    >
  {/each}
</div>

<style>
  .segments {
    display: inline-flex;
    padding: 2px;
    border-radius: var(--radius);
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line);
  }

  .segments button {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    block-size: 24px;
    padding-inline: 9px;
    border-radius: var(--radius-s);
    color: var(--muted);
    font-size: 12px;
  }

  .segments button:hover {
    color: var(--text);
  }

  .segments button[aria-pressed="true"] {
    background: var(--chosen);
    color: var(--text);
    font-weight: 550;
    box-shadow:
      var(--shadow-s),
      0 0 0 1px var(--chosen-line);
  }

  /* The toolbar must stay in one line, because the map moves when its height changes. First, only the chosen mode keeps its name. */
  @media (width < 1400px) {
    [aria-pressed="false"] span {
      position: absolute;
      clip-path: inset(50%);
    }
  }

  @media (width < 1100px) {
    span {
      position: absolute;
      clip-path: inset(50%);
    }
  }
</style>
