<!-- A bar chart of the number of changes over time. Periods that are not recorded are hatched, and those with problems are coloured. Fills its parent. -->
<script lang="ts">
  import { shareOf, type Bar, type ProblemSpan, type Span } from "./axis";

  interface Props {
    span: Span;
    bars: readonly Bar[];
    gaps: readonly Span[];
    problems: readonly ProblemSpan[];
  }
  let { span, bars, gaps, problems }: Props = $props();

  /** Minimum size of a bar, and the space between two bars, in pixels. */
  const LEAST_PX = 2;
  const SPACE_PX = 1.5;

  let width = $state(0);
  let height = $state(0);
  const x = (atMs: number): number => width * shareOf(atMs, span);
</script>

<div class="bars" bind:clientWidth={width} bind:clientHeight={height} aria-hidden="true">
  {#each gaps as { fromMs, toMs }, i (i)}
    {#if toMs > span.fromMs && fromMs < span.toMs}
      <span class="gap" style:left="{x(fromMs)}px" style:width="{Math.max(LEAST_PX, x(toMs) - x(fromMs))}px"
      ></span>
    {/if}
  {/each}
  <svg {width} {height}>
    {#each bars as bar (bar.fromMs)}
      {const barHeight = $derived(Math.max(LEAST_PX, height * bar.height))}
      <!-- The lower corners are cut off, so that only the upper ones are round. -->
      <rect
        x={x(bar.fromMs)}
        y={height - barHeight}
        width={Math.max(LEAST_PX, x(bar.toMs) - x(bar.fromMs) - SPACE_PX)}
        height={barHeight + 2}
        rx="2"
      />
    {/each}
  </svg>
  {#each problems as { fromMs, toMs, isCritical }, i (i)}
    <span
      class={["problem", { critical: isCritical }]}
      style:left="{Math.min(width - LEAST_PX, x(fromMs))}px"
      style:width="{Math.max(LEAST_PX, x(toMs) - x(fromMs))}px"
    ></span>
  {/each}
</div>

<style>
  .bars,
  svg,
  .gap,
  .problem {
    position: absolute;
    inset: 0;
    overflow: hidden;
  }

  .bars {
    box-shadow: 0 1px 0 var(--line-strong);
  }

  .gap {
    background: repeating-linear-gradient(135deg, var(--line-strong) 0 1.5px, transparent 1.5px 6px);
  }

  .problem {
    border-block-start: 2px solid;
    color: var(--warn);
  }

  .critical {
    border-block-start-width: 3px;
    background: color-mix(in srgb, currentColor 16%, transparent);
    color: var(--danger);
  }

  rect {
    fill: light-dark(#8089a0, #66748f);
  }
</style>
