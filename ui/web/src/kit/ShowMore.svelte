<script lang="ts">
  import { panelStrings } from "../panels/strings";

  interface Props {
    /** Number of rows that are hidden while `open` is false. */
    hidden: number;
    open: boolean;
  }
  let { hidden, open = $bindable() }: Props = $props();
</script>

{#if hidden > 0}
  <button type="button" aria-expanded={open} onclick={() => (open = !open)}>
    {open ? panelStrings.less : panelStrings.more(hidden)}
  </button>
{/if}

<style>
  button {
    margin-block-start: 4px;
    padding: 3px 0;
    color: var(--accent);
    font-size: 12px;
    border-radius: 3px;
  }

  button:hover {
    text-decoration: underline;
    text-underline-offset: 2px;
  }
</style>
