<script lang="ts">
  import type { Session } from "../session.svelte";
  import { strings } from "../strings";
  import Icon from "./Icon.svelte";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  const choices = [
    { mode: "map", icon: "map", label: strings.asMap },
    { mode: "table", icon: "table", label: strings.asTable },
    { mode: "resources", icon: "resources", label: strings.asResources },
    { mode: "honeycomb", icon: "honeycomb", label: strings.asHoneycomb },
  ] as const;
</script>

<div class="segments" role="group" aria-label={strings.showAs}>
  {#each choices as { mode, icon, label } (label)}
    <button
      type="button"
      aria-pressed={session.mode === mode}
      title="{label} (v)"
      onclick={() => session.setMode(mode)}><Icon name={icon} size={14} /><span>{label}</span></button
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

  /* Narrow screens have no room for both texts. */
  @media (width < 760px) {
    span {
      position: absolute;
      inline-size: 1px;
      block-size: 1px;
      overflow: hidden;
      clip-path: inset(50%);
    }
  }
</style>
