<!-- The dialog "Share", and the result of the last export or copy. -->
<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { viewStrings } from "../views/strings";
  import Outdated from "../kit/Outdated.svelte";
  import Popover from "../kit/Popover.svelte";
  import { notice } from "./notice.svelte";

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
<p role="status" class:shown={notice.text !== ""} class:problem={notice.kind === "problem"}>
  {notice.text}
</p>

<style>
  p {
    position: fixed;
    z-index: 3;
    inset: auto 0 96px;
    inline-size: fit-content;
    max-inline-size: min(440px, 90vw);
    margin: 0 auto;
    border-radius: var(--radius);
    pointer-events: none;
  }

  .shown {
    padding: 8px 14px;
    background: var(--text);
    box-shadow: var(--shadow-l);
    color: var(--surface);
  }

  .shown.problem {
    background: var(--warn-soft);
    box-shadow:
      var(--shadow-l),
      0 0 0 1px var(--warn);
    color: var(--warn);
  }
</style>
