<script lang="ts">
  import { paneStrings } from "./strings";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import PaneContent from "./PaneContent.svelte";
  import type { Panes } from "./panes.svelte";
  import Separator from "./Separator.svelte";

  interface Props {
    panes: Panes;
    theme: Theme;
    /** Height of the window. The panes leave some of it for the map. */
    pageHeight: number;
  }
  let { panes, theme, pageHeight }: Props = $props();

  const HEIGHT_MIN = 140;
  /** Minimum height in pixels that remains for the rest of the page. */
  const REST_MIN = 260;

  let wanted = $state(300);
  /** The real height of the panes. It is smaller than `wanted` if the window is not high enough. */
  let shown = $state(HEIGHT_MIN);
  let width = $state(1);
  const highest = $derived(Math.max(HEIGHT_MIN, pageHeight - REST_MIN));
  const height = $derived(Math.min(wanted, highest));

  function setHeight(next: number): void {
    wanted = Math.min(Math.max(next, HEIGHT_MIN), highest);
  }
</script>

<section
  class="dock"
  id="panes"
  aria-label={paneStrings.panes}
  style:--height="{height}px"
  style:min-block-size="{HEIGHT_MIN}px"
  bind:offsetHeight={shown}
>
  <Separator
    label={paneStrings.panesHeight}
    orientation="horizontal"
    value={Math.round((100 * shown) / highest)}
    onmove={(pixels) => setHeight(shown - pixels)}
  />
  <div class="panes" bind:clientWidth={width}>
    {#each panes.list as pane, i (pane.key)}
      {#if i > 0}
        <Separator
          label={paneStrings.paneWidth}
          orientation="vertical"
          value={Math.round(
            (100 * (panes.list[i - 1]?.share ?? 1)) / ((panes.list[i - 1]?.share ?? 1) + pane.share),
          )}
          onmove={(pixels) => panes.moveBorder(i - 1, pixels / width)}
        />
      {/if}
      <div class="pane" style:flex-grow={pane.share}>
        <PaneContent
          {pane}
          theme={theme.name}
          isNewest={pane.key === panes.newest}
          onclose={() => panes.close(pane.key)}
          onmove={() => panes.move(pane)}
          onoffer={(prepare) => panes.offer(pane.key, prepare)}
        />
      </div>
    {/each}
  </div>
  {#if panes.isBlocked}<p class="banner caution" role="alert">{paneStrings.paneBlocked}</p>{/if}
</section>

<style>
  section {
    position: relative;
    block-size: var(--height);
    border-color: var(--line-strong);
  }

  .panes {
    display: flex;
    flex: 1;
    min-block-size: 0;
    overflow: auto hidden;
    scroll-snap-type: x proximity;
  }

  .pane {
    flex: 1 0 0;
    min-inline-size: min(320px, 100%);
    min-block-size: 0;
    scroll-snap-align: start;
  }

  /* A phone has room for one thing at a time. */
  @media (width < 560px), (pointer: coarse) and (height < 480px) {
    section {
      position: fixed;
      z-index: 3;
      inset: 0;
      block-size: auto;
    }

    section > :global([role="separator"]) {
      display: none;
    }
  }
</style>
