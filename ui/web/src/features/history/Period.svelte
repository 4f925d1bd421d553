<!-- The lower part of the open time strip. It shows how far back the history reaches, and lets the user choose a period. -->
<script lang="ts">
  import { sentence } from "../../core/format";
  import Icon from "../../core/kit/Icon.svelte";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { frameAround, RANGES_MS } from "./axis";
  import type { Overview } from "./overview";
  import { historyStrings } from "./strings";
  import type { Timeline } from "./timeline.svelte";
  import { formatMoment } from "../../core/times";

  interface Props {
    timeline: Timeline;
    overview: Overview;
    /** The time that stays visible when the user chooses another range. */
    focusMs: number;
    nowMs: number;
  }
  let { timeline, overview, focusMs, nowMs }: Props = $props();

  const { reach } = $derived(overview);
  /** A range that is longer than the history would be the same as all of it. */
  const ranges = $derived(
    RANGES_MS.filter((rangeMs) => rangeMs < reach.toMs - reach.fromMs || rangeMs === Infinity),
  );
  const chosen = $derived(ranges.find((rangeMs) => rangeMs >= timeline.frame.rangeMs));
  const from = $derived(formatMoment(reach.fromMs, nowMs));
  const problem = $derived(sentence(overview.problem));
</script>

<div class="period">
  <p class="facts minor truncate">
    <span class="wide">{historyStrings.barsMean(overview.activity.stepMs)}</span>
    <span>{historyStrings.reach(from)}</span>
    <span>{historyStrings.size(overview.bytes, overview.bytesMax)}</span>
  </p>
  <div class="choices">
    <SegmentedControl
      label={historyStrings.range}
      choices={ranges.map((rangeMs) => ({
        value: String(rangeMs),
        label: historyStrings.rangeName(rangeMs),
      }))}
      chosen={[String(chosen)]}
      onchoose={(rangeMs) => (timeline.frame = frameAround(Number(rangeMs), [focusMs], reach))}
    />
  </div>
</div>
{#if problem !== ""}<p class="notice" role="alert"><Icon name="warn" size={14} />{problem}</p>{/if}

<style>
  .period,
  .choices {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 4px 14px;
  }

  .choices {
    flex: none;
  }

  .facts span:not(:last-child)::after {
    content: "·";
    margin-inline: 7px 4px;
  }

  .notice {
    padding: 4px 0 0;
    color: var(--warn);
  }

  @media (width < 760px) {
    .period {
      flex-direction: column-reverse;
      align-items: stretch;
    }

    .wide {
      display: none;
    }
  }
</style>
