<!-- A button that needs the role `lifecycle`. Without the role, it says how to get it. -->
<script lang="ts">
  import { checkRole, hasRole, offersSettings, type Writer } from "./save";

  interface Props {
    writer: Writer;
    label: string;
    hint?: string;
    onclick: () => unknown;
  }
  let { writer, label, hint, onclick }: Props = $props();

  function press(): void {
    if (checkRole(writer)) onclick();
  }
</script>

{#if offersSettings(writer)}
  <button type="button" class="button" title={hint} aria-disabled={!hasRole(writer)} onclick={press}>
    {label}
  </button>
{/if}
