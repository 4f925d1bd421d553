<!-- The deployments, restarts and problems in a chart. Each is a line with a flag that names it. -->
<script lang="ts">
  import { shareOf, type Span } from "../history/axis";
  import type { Mark } from "./stored-metrics";
  import { formatMoment } from "../../core/times";
  import { chartStrings } from "./strings";

  interface Props {
    marks: readonly Mark[];
    span: Span;
  }
  let { marks, span }: Props = $props();

  const shown = $derived(marks.filter(({ atMs }) => atMs >= span.fromMs && atMs <= span.toMs));
</script>

{#each shown as { atMs, kind, text }, i (i)}
  {const label = $derived(chartStrings.mark(kind, formatMoment(atMs, span.toMs), text))}
  <span
    class={{ problem: kind === "problem" }}
    role="img"
    aria-label={label}
    title={label}
    style:left="{100 * shareOf(atMs, span)}%"
  ></span>
{/each}

<style>
  span {
    position: absolute;
    inset-block: 0;
    border-inline-start: 1px dashed;
    color: var(--muted);
  }

  /* The flag lies over the area of the time cursor, so that it can show its title. */
  span::before {
    position: absolute;
    z-index: 1;
    inset: -6px auto auto -7px;
    inline-size: 13px;
    block-size: 10px;
    background: currentcolor;
    clip-path: polygon(0 0, 100% 0, 50% 100%);
    content: "";
  }

  .problem {
    color: var(--danger);
  }
</style>
