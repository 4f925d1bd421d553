<!-- A button that needs the role `lifecycle`. Without the role, it says how to get it. -->
<script lang="ts">
  import { notice } from "../kit/notice.svelte";
  import { hasOperator, hasRole, offersSettings, type Writer } from "./save";
  import { settingStrings } from "./strings";

  interface Props {
    writer: Writer;
    label: string;
    hint?: string;
    onclick: () => unknown;
  }
  let { writer, label, hint, onclick }: Props = $props();

  function press(): void {
    if (hasRole(writer)) onclick();
    else notice.show(settingStrings.needsRole(hasOperator(writer)), "problem");
  }
</script>

{#if offersSettings(writer)}
  <button type="button" class="button" title={hint} aria-disabled={!hasRole(writer)} onclick={press}>
    {label}
  </button>
{/if}
