<script lang="ts">
  import { kitStrings } from "./strings";

  interface Props {
    /** Number of rows that are hidden while `open` is false. */
    hidden: number;
    open: boolean;
  }
  let { hidden, open = $bindable() }: Props = $props();
</script>

{#if hidden > 0}
  <button type="button" class="link" aria-expanded={open} onclick={() => (open = !open)}>
    {open ? kitStrings.less : kitStrings.more(hidden)}
  </button>
{/if}

<style>
  button {
    margin-block-start: 4px;
    padding: 3px 0;
    font-size: 12px;
  }
</style>
