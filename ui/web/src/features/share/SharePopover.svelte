<!-- The dialog "Share". -->
<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { viewStrings } from "../../core/view-strings";
  import Outdated from "../../core/kit/Outdated.svelte";
  import Popover from "../../core/kit/Popover.svelte";
  import { notice } from "../../core/kit/notice.svelte";

  let { context }: { context: CommandContext } = $props();
</script>

<Popover
  id="share"
  label={viewStrings.share}
  bar="top"
  width={420}
  onchange={(isOpen) => isOpen && notice.clear()}
>
  {#snippet children(close)}
    {#await import("./ShareMenu.svelte") then { default: ShareMenu }}
      <ShareMenu {context} onclose={close} />
    {:catch}
      <Outdated />
    {/await}
  {/snippet}
</Popover>
