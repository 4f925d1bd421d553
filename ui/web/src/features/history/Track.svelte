<!-- The time axis with its markers. A press moves the nearest marker, and dragging keeps it moving. -->
<script lang="ts">
  import { clamp, shareOf, ticksOf, timeAt, type Span } from "./axis";
  import Bars from "./Bars.svelte";
  import type { Direction, Marker, Past } from "./past.svelte";
  import { historyStrings } from "./strings";
  import type { Timeline } from "./timeline.svelte";
  import { formatMoment, rfc3339 } from "../../core/times";

  interface Props {
    past: Past;
    timeline: Timeline;
    span: Span;
    nowMs: number;
    /** The marker that the user has touched last. */
    active: Marker;
    onstep: (direction: Direction, continues: boolean) => void;
  }
  let { past, timeline, span, nowMs, active = $bindable(), onstep }: Props = $props();

  /** Minimum distance between two labels, and between a label and an end of the axis. */
  const TICK_PX = 84;
  const EDGE_PX = 14;
  /** A press this near to a marker takes it without moving it. */
  const GRIP_PX = 8;
  /** Half the width of the tooltip. */
  const TIP_PX = 90;

  let track = $state<HTMLElement>();
  let width = $state(0);
  let pointedMs = $state<number | null>(null);
  /** The drag that is in progress. `offsetPx` is the distance from the pointer to the marker. */
  let drag: { offsetPx: number; hasMoved: boolean } | null = null;

  const isLive = $derived(past.markers.at === "");
  const markers = $derived<Marker[]>(past.markers.compare === "" ? ["at"] : ["at", "compare"]);
  const gaps = $derived(timeline.overview?.gaps ?? []);
  const ticks = $derived(
    ticksOf(span, width / TICK_PX).filter(({ atMs }) => x(atMs) > EDGE_PX && x(atMs) < width - EDGE_PX),
  );

  const x = (atMs: number): number => width * shareOf(atMs, span);
  const timeOf = (marker: Marker): number => (isLive ? span.toMs : Date.parse(past.markers[marker]));
  const pointerX = (event: PointerEvent): number =>
    event.clientX - (track?.getBoundingClientRect().left ?? 0);

  function tipOf(atMs: number): string {
    const contains = ({ fromMs, toMs }: Span): boolean => fromMs <= atMs && atMs < toMs;
    const what = gaps.some(contains)
      ? historyStrings.gap
      : historyStrings.changes(timeline.bars.find(contains)?.changes ?? 0);
    const problem = timeline.problemSpans.findLast(contains)?.summary ?? "";
    return `${formatMoment(atMs, nowMs)} · ${what}${problem && `\n${problem}`}`;
  }

  /** Moves the focus to the active marker. */
  export function focus(): void {
    track?.querySelector<HTMLElement>(`.${active}`)?.focus();
  }

  function press(event: PointerEvent): void {
    if (event.button !== 0) return;
    const offsetOf = (marker: Marker): number => x(timeOf(marker)) - pointerX(event);
    active = markers.reduce((a, b) => (Math.abs(offsetOf(b)) < Math.abs(offsetOf(a)) ? b : a));
    const isOnMarker = Math.abs(offsetOf(active)) <= GRIP_PX;
    drag = { offsetPx: isOnMarker ? offsetOf(active) : 0, hasMoved: false };
    timeline.held = span;
    track?.setPointerCapture(event.pointerId);
    focus();
    if (!isOnMarker) point(event);
  }

  function point(event: PointerEvent): void {
    pointedMs = timeAt((pointerX(event) + (drag?.offsetPx ?? 0)) / width, span);
    if (!drag) return;
    move(pointedMs, drag.hasMoved);
    drag.hasMoved = true;
  }

  function release(): void {
    drag = null;
    timeline.held = null;
    past.rest();
  }

  function move(atMs: number, continues: boolean): void {
    past[continues ? "slide" : "jump"]({ [active]: rfc3339(atMs) });
  }

  function onkeydown(event: KeyboardEvent): void {
    const pageMs = (span.toMs - span.fromMs) / 10;
    const goTo = (atMs: number): void =>
      move(clamp(Math.round(atMs), timeline.overview?.reach ?? span), event.repeat);
    const actions: Record<string, () => void> = {
      ArrowLeft: () => onstep("earlier", event.repeat),
      ArrowDown: () => onstep("earlier", event.repeat),
      ArrowRight: () => onstep("later", event.repeat),
      ArrowUp: () => onstep("later", event.repeat),
      PageDown: () => goTo(timeOf(active) - pageMs),
      PageUp: () => goTo(timeOf(active) + pageMs),
      Home: () => goTo(span.fromMs),
      End: () => goTo(span.toMs),
    };
    const action = actions[event.key];
    if (!action || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    action();
  }
</script>

<!-- Without `preventDefault`, the press would take the focus away from the marker. -->
<div
  class="track"
  role="presentation"
  bind:this={track}
  bind:clientWidth={width}
  onpointerdown={press}
  onmousedown={(event) => event.preventDefault()}
  onpointermove={point}
  onlostpointercapture={release}
  onpointerleave={() => (pointedMs = null)}
>
  <div class="plot">
    {#if markers.length === 2}
      {const ends = $derived(markers.map((marker) => x(timeOf(marker))))}
      <span class="between" style:left="{Math.min(...ends)}px" style:right="{width - Math.max(...ends)}px"
      ></span>
    {/if}
    <Bars {span} bars={timeline.bars} {gaps} problems={timeline.problemSpans} />
  </div>
  {#each ticks as { atMs, label } (atMs)}
    <span class="tick" style:left="{x(atMs)}px" aria-hidden="true">{label}</span>
  {/each}
  {#if pointedMs !== null}
    <span class="pointer" style:left="{x(pointedMs)}px"></span>
    <span
      class="tip"
      style:left="{Math.min(width - TIP_PX, Math.max(TIP_PX, x(pointedMs)))}px"
      aria-hidden="true"
    >
      {tipOf(pointedMs)}
    </span>
  {/if}
  {#each markers as marker (marker)}
    <span
      class={["marker", marker, { live: isLive, active: marker === active }]}
      style:left="{x(timeOf(marker))}px"
      role="slider"
      tabindex="0"
      aria-label={historyStrings.markers[marker]}
      aria-valuemin={span.fromMs}
      aria-valuemax={span.toMs}
      aria-valuenow={clamp(timeOf(marker), span)}
      aria-valuetext={isLive ? historyStrings.live : formatMoment(timeOf(marker), nowMs)}
      onfocus={() => (active = marker)}
      {onkeydown}
    ></span>
  {/each}
</div>

<style>
  .track {
    position: relative;
    block-size: 100%;
    cursor: pointer;
    font-variant-numeric: tabular-nums;
    touch-action: none;
    user-select: none;
  }

  .track > *,
  .between {
    position: absolute;
  }

  .plot {
    inset: 14px 0 21px;
  }

  .between {
    inset-block: -7px 0;
    background: color-mix(in srgb, var(--past) 14%, transparent);
  }

  .tick {
    inset-block-end: 0;
    color: var(--muted);
    font-size: 11px;
    line-height: 16px;
    white-space: nowrap;
    translate: -50%;
  }

  .tick::before {
    content: "";
    position: absolute;
    inset: -4px auto auto 50%;
    block-size: 4px;
    border-inline-start: 1px solid var(--line-strong);
  }

  .pointer {
    inset-block: 7px 21px;
    border-inline-start: 1px dashed var(--muted);
  }

  .tip {
    z-index: 1;
    inset-block-end: calc(100% + 2px);
    padding: 3px 9px;
    border-radius: var(--radius-s);
    background: var(--text);
    color: var(--surface);
    inline-size: max-content;
    max-inline-size: 180px;
    overflow-wrap: anywhere;
    text-align: center;
    white-space: pre-line;
    pointer-events: none;
    translate: -50%;
  }

  /* A line with a knob at its top. The knob of the marker that the arrow keys move is filled. */
  .marker {
    inset-block: 0 17px;
    inline-size: 24px;
    background: linear-gradient(currentColor 0 0) 50% 100% / 2px calc(100% - 8px) no-repeat;
    color: var(--past);
    cursor: ew-resize;
    outline: none;
    translate: -50%;
  }

  .marker::before {
    content: "";
    position: absolute;
    inset: 0 5px auto;
    block-size: 14px;
    border: 2px solid;
    border-radius: 50%;
    background: var(--surface);
    box-shadow: var(--shadow-s);
  }

  .active::before {
    background: currentColor;
  }

  .live {
    color: var(--ok);
  }

  .marker:focus-visible::before {
    outline: 2px solid var(--accent);
    outline-offset: 2px;
  }
</style>
