<script module lang="ts">
  /** The title bar of a pane with logs, a terminal or a description. */
  export interface Frame {
    title: string;
    /** The name of the host and the command, if the pane has them. */
    note: string;
    isNewest: boolean;
    onclose: (() => void) | undefined;
    onmove: (() => void) | undefined;
  }
</script>

<script lang="ts">
  import type { Snippet } from "svelte";
  import { visible } from "../../core/format";
  import { strings } from "../../core/strings";
  import { paneStrings } from "./strings";
  import IconButton from "../../core/kit/IconButton.svelte";

  interface Props {
    frame: Frame;
    /** Buttons and fields of this kind of pane. */
    tools: Snippet;
    children: Snippet;
  }
  let { frame, tools, children }: Props = $props();

  let section = $state<HTMLElement>();
  const isNewest = $derived(frame.isNewest);

  $effect(() => {
    if (!isNewest) return;
    section?.scrollIntoView({ inline: "nearest", block: "nearest" });
    // Gives the focus to the lines of logs and descriptions. A terminal takes the focus itself.
    section?.querySelector<HTMLElement>('[role="group"][tabindex]')?.focus({ preventScroll: true });
  });

  /** In a pane with a search field, `/` goes to this field and Escape closes the pane. Terminals have no search field, and get all keys. */
  function onkeydown(event: KeyboardEvent): void {
    const search = section?.querySelector<HTMLElement>('[type="search"]');
    const isField = event.target instanceof HTMLInputElement || event.target instanceof HTMLSelectElement;
    if (!search || isField || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "/") search.focus();
    else if (event.key === "Escape") frame.onclose?.();
    else return;
    event.preventDefault();
  }
</script>

<!-- svelte-ignore a11y_no_noninteractive_element_interactions (the buttons and the search field do the same) -->
<section aria-label={frame.title} {onkeydown} bind:this={section}>
  <header>
    <h2 class="truncate" title={visible(frame.title)}>
      <bdi>{visible(frame.title)}</bdi>{#if frame.note !== ""}<span>{visible(frame.note)}</span>{/if}
    </h2>
    <div class="tools">{@render tools()}</div>
    {#if frame.onclose}
      <div class="window">
        <IconButton icon="window" label={paneStrings.paneMove} size={15} onclick={frame.onmove} />
        <IconButton icon="close" label={strings.close} size={15} onclick={frame.onclose} />
      </div>
    {/if}
  </header>
  {@render children()}
</section>

<style>
  section {
    display: flex;
    flex-direction: column;
    inline-size: 100%;
    block-size: 100%;
    min-block-size: 0;
    overflow: hidden;
    /* Nothing that a program writes can be drawn outside of its pane. */
    contain: strict;
    container-type: inline-size;
    background: var(--surface);
  }

  /* The buttons for the window stay in the corner when the tools need another row. */
  header {
    --icon-button: 26px;
    position: relative;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 2px 10px;
    min-block-size: 37px;
    padding: 4px 6px 4px 14px;
    border-block-end: 1px solid var(--line);
  }

  header:has(.window) {
    padding-inline-end: 72px;
  }

  h2 {
    flex: 1 1 120px;
    min-inline-size: 0;
    font-size: 12px;
    line-height: 28px;
  }

  span {
    margin-inline-start: 8px;
    color: var(--muted);
    font-weight: 400;
  }

  .tools,
  .window {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 2px;
  }

  /* In a narrow pane, tools with an input field move to a second row. */
  @container (width < 580px) {
    .tools:has(:global(.field)) {
      flex-basis: 100%;
    }

    .tools:has(:global(.field)):has(+ .window) {
      flex-basis: calc(100% + 58px);
      margin-inline-end: -58px;
    }
  }

  .window {
    position: absolute;
    inset: 5px 6px auto auto;
  }

  /* The buttons for the window are larger on touch screens. */
  @media (pointer: coarse) {
    h2 {
      margin-inline-end: 12px;
      line-height: 38px;
    }

    .tools {
      row-gap: 6px;
    }
  }
</style>
