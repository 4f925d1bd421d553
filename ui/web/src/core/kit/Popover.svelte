<!-- A dialog that floats over the page. It takes the focus, and has its content only while it is open. -->
<script lang="ts">
  import type { Snippet } from "svelte";

  interface Props {
    id: string;
    label: string;
    /** The bar at which the dialog opens. */
    bar: "top" | "bottom";
    /** Width in pixels, if the window has room for it. */
    width: number;
    /** Runs after the dialog has opened or closed. */
    onchange?: (isOpen: boolean) => void;
    /** The content. Its argument closes the dialog. */
    children: Snippet<[() => void]>;
  }
  let { id, label, bar, width, onchange, children }: Props = $props();

  let popover = $state<HTMLElement>();
  let isOpen = $state(false);
</script>

<!-- The content stays until the dialog has closed. Otherwise the browser would not return the focus. -->
<!-- svelte-ignore a11y_autofocus (a dialog takes the focus when it opens) -->
<div
  {id}
  class={bar}
  popover="auto"
  role="dialog"
  aria-label={label}
  tabindex="0"
  autofocus
  style:inline-size="min({width}px, 100vw - 16px)"
  bind:this={popover}
  onbeforetoggle={({ newState }) => (isOpen ||= newState === "open")}
  ontoggle={({ newState }) => {
    isOpen = newState === "open";
    onchange?.(isOpen);
  }}
>
  {#if isOpen}{@render children(() => popover?.hidePopover())}{/if}
</div>

<style>
  div {
    max-block-size: calc(100dvh - var(--top, 48px) - 8px);
    outline-color: transparent;
    scrollbar-width: thin;
  }

  .top {
    inset: var(--top, 48px) 8px auto auto;
  }

  .bottom {
    inset: auto auto 44px 8px;
  }
</style>
