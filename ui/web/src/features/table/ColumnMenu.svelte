<script lang="ts">
  import Icon from "../../core/kit/Icon.svelte";
  import type { Column } from "./columns";
  import { tableStrings } from "./strings";

  interface Props {
    available: readonly Column[];
    shown: readonly Column[];
    /** Whether the user has not chosen any columns. */
    isDefault: boolean;
    /** Called with the ids of the chosen columns. An empty list stands for the default columns. */
    onchange: (ids: string[]) => void;
  }
  let { available, shown, isDefault, onchange }: Props = $props();

  const isShown = (id: string): boolean => shown.some((column) => column.id === id);
  const sorted = $derived([...available].sort((a, b) => a.label.localeCompare(b.label)));

  function toggle(id: string): void {
    const ids = shown.map((column) => column.id);
    onchange(isShown(id) ? ids.filter((other) => other !== id) : [...ids, id]);
  }
</script>

<button type="button" class="button" popovertarget="columns">
  <Icon name="columns" size={13} />{tableStrings.columns}
</button>
<div id="columns" class="dropdown" popover="auto" role="dialog" aria-label={tableStrings.columns}>
  {#each sorted as { id, label } (id)}
    <label><input type="checkbox" checked={isShown(id)} onchange={() => toggle(id)} />{label}</label>
  {/each}
  <button type="button" class="button" disabled={isDefault} onclick={() => onchange([])}>
    {tableStrings.columnsReset}
  </button>
</div>

<style>
  #columns {
    --top: 140px;
    inline-size: 230px;
    max-block-size: min(460px, 60vh);
    padding: 10px 14px 14px;
  }

  label {
    display: flex;
    align-items: center;
    gap: 8px;
    padding-block: 3px;
  }

  #columns .button {
    margin-block-start: 10px;
  }
</style>
