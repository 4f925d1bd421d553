<!-- A tooltip of several lines. Screen readers skip it, so the element that it describes needs a label of its own. -->
<script lang="ts">
  interface Props {
    /** The first line is the title. */
    lines: readonly string[];
    /** A position in the window. The tooltip is below it if there is room, and otherwise above it. */
    at: { x: number; y: number };
  }
  let { lines, at }: Props = $props();

  const GAP_PX = 8;
  /** Distance above `at`. It keeps the described element visible. */
  const RISE_PX = 40;

  let width = $state(0);
  let height = $state(0);

  const left = $derived(Math.max(GAP_PX, Math.min(at.x - width / 2, innerWidth - width - GAP_PX)));
  const top = $derived(at.y + height + 2 * GAP_PX < innerHeight ? at.y + GAP_PX : at.y - height - RISE_PX);
</script>

<div
  class="tip tooltip"
  aria-hidden="true"
  bind:offsetWidth={width}
  bind:offsetHeight={height}
  style:left="{left}px"
  style:top="{top}px"
>
  {#each lines as line, i (i)}<p>{line}</p>{/each}
</div>

<style>
  .tip {
    position: fixed;
    z-index: 1;
    inline-size: max-content;
    max-inline-size: min(320px, 90vw);
  }

  p:first-child {
    font-weight: 600;
  }

  p:nth-child(n + 3) {
    color: var(--muted);
  }
</style>
