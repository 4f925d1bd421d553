<!-- The buttons "Copy a link" and "Share" of the toolbar. -->
<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { viewStrings } from "../views/strings";
  import Icon from "../kit/Icon.svelte";
  import IconButton from "../kit/IconButton.svelte";
  import Outdated from "../kit/Outdated.svelte";
  import { copyLink } from "./copy-link";
  import { notice } from "./notice.svelte";

  let { context }: { context: CommandContext } = $props();

  /** Distances of the menu from its button and from the sides of the window, in pixels. */
  const GAP_PX = 8;
  const WIDTH_PX = 420;

  let button = $state<HTMLElement>();
  let menu = $state<HTMLElement>();
  /** The upper left corner of the open menu. */
  let corner = $state.raw<{ left: number; top: number } | null>(null);

  function place(): void {
    const { left = 0, bottom = 0 } = button?.getBoundingClientRect() ?? {};
    corner = { left: Math.max(GAP_PX, Math.min(left, innerWidth - WIDTH_PX - GAP_PX)), top: bottom + GAP_PX };
  }

  function onbeforetoggle({ newState }: ToggleEvent): void {
    corner = null;
    if (newState !== "open") return;
    place();
    notice.clear();
  }
</script>

<svelte:window onresize={() => corner && place()} />

<div class="share">
  <IconButton icon="link" label={viewStrings.copyLink} onclick={copyLink} />
  <button type="button" class="button" popovertarget="share" title={viewStrings.shareHint} bind:this={button}
    ><Icon name="download" size={14} /><span>{viewStrings.share}</span></button
  >
  <div
    id="share"
    popover="auto"
    role="dialog"
    aria-label={viewStrings.share}
    style:left="{corner?.left ?? 0}px"
    style:top="{corner?.top ?? 0}px"
    style:inline-size="min({WIDTH_PX}px, 100vw - {2 * GAP_PX}px)"
    style:max-block-size="calc(100dvh - {(corner?.top ?? 0) + GAP_PX}px)"
    bind:this={menu}
    {onbeforetoggle}
  >
    {#if corner}
      {#await import("./ShareMenu.svelte") then { default: ShareMenu }}
        <ShareMenu {context} onclose={() => menu?.hidePopover()} />
      {:catch}
        <Outdated />
      {/await}
    {/if}
  </div>
  <p role="status" class:shown={notice.text !== ""} class:problem={notice.kind === "problem"}>
    {notice.text}
  </p>
</div>

<style>
  .share {
    display: inline-flex;
    align-items: center;
    gap: 5px;
  }

  #share {
    inset: auto;
  }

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

  /* The menu can copy the link too. */
  @media (width < 560px) {
    .share > :global(.icon-button) {
      display: none;
    }
  }

  /* Narrow screens have no room for the text. */
  @media (width < 760px) {
    span {
      position: absolute;
      inline-size: 1px;
      clip-path: inset(50%);
    }
  }
</style>
