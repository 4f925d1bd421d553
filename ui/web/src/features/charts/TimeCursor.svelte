<!-- The line in a chart that marks the shared time. The mouse, a finger and the arrow keys move it. -->
<script lang="ts">
  import { clamp, shareOf, timeAt, type Span } from "../history/axis";
  import { formatMoment, SECOND_MS } from "../../core/times";
  import { cursor } from "./cursor.svelte";
  import { INSETS } from "./plot";
  import { chartStrings } from "./strings";

  interface Props {
    span: Span;
    /** The time of the cursor, if it is in the span. */
    cursorMs: number | null;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** The values at the cursor, for screen readers. */
    valuesText: string;
  }
  let { span, cursorMs, nowMs, valuesText }: Props = $props();

  /** How far each key moves the cursor, as a share of the span. */
  const MOVES: Readonly<Record<string, number>> = {
    ArrowLeft: -1 / 60,
    ArrowDown: -1 / 60,
    ArrowRight: 1 / 60,
    ArrowUp: 1 / 60,
    PageDown: -1 / 6,
    PageUp: 1 / 6,
    Home: -1,
    End: 1,
  };

  let slider = $state<HTMLElement>();
  const atMs = $derived(cursorMs ?? span.toMs);
  const time = $derived(formatMoment(atMs, nowMs));

  $effect(() => hide);
  // The period moves on, so a cursor that rests leaves it.
  $effect(() => {
    if (cursorMs === null && document.activeElement === slider) hide();
  });

  function hide(): void {
    cursor.atMs = null;
  }

  function point(event: PointerEvent & { currentTarget: Element }): void {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    cursor.atMs = timeAt((event.clientX - left) / width, span);
  }

  /** With the focus, the cursor of a finger ends when the user taps something else. */
  function press(event: PointerEvent & { currentTarget: HTMLElement }): void {
    event.currentTarget.focus({ preventScroll: true });
    point(event);
  }

  function onkeydown(event: KeyboardEvent): void {
    const move = MOVES[event.key];
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (move) cursor.atMs = clamp(atMs + move * (span.toMs - span.fromMs), span);
    else if (event.key === "Escape" && cursorMs !== null) hide();
    else return;
    event.preventDefault();
  }
</script>

<!-- A finger covers what it points at, so its cursor stays after it is lifted. -->
<div
  bind:this={slider}
  class="cursor"
  role="slider"
  tabindex="0"
  aria-label={chartStrings.cursor}
  aria-valuemin={Math.floor(span.fromMs / SECOND_MS)}
  aria-valuemax={Math.floor(span.toMs / SECOND_MS)}
  aria-valuenow={Math.floor(atMs / SECOND_MS)}
  aria-valuetext={cursorMs === null ? chartStrings.latest : `${time}: ${valuesText}`}
  style:inset="0 {INSETS.right}px 0 {INSETS.left}px"
  onpointerdown={press}
  onpointercancel={hide}
  onpointermove={point}
  onpointerleave={({ pointerType }) => pointerType === "touch" || hide()}
  onblur={hide}
  {onkeydown}
>
  {#if cursorMs !== null}
    {const share = $derived(shareOf(cursorMs, span))}
    <span class="line" style:left="{100 * share}%"></span>
    <span class="time" style:left="{100 * share}%" style:translate="{-100 * share}%">{time}</span>
  {/if}
</div>

<style>
  .cursor {
    position: absolute;
    border-radius: var(--radius-s);
    cursor: crosshair;
    outline-offset: -2px;
    touch-action: pan-y;
    user-select: none;
  }

  span {
    position: absolute;
    pointer-events: none;
  }

  .line {
    inset-block: 6px 20px;
    border-inline-start: 1px solid var(--muted);
  }

  .time {
    inset-block-end: 5px;
    padding: 1px 7px;
    border-radius: var(--radius-s);
    background: var(--text);
    color: var(--surface);
    font-size: 11px;
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  /* The labels of the axis fade out on both sides of the time. */
  .time::before,
  .time::after {
    content: "";
    position: absolute;
    inset-block: 2px 0;
    inline-size: 56px;
  }

  .time::before {
    right: 100%;
    background: linear-gradient(to left, var(--surface) 65%, transparent);
  }

  .time::after {
    left: 100%;
    background: linear-gradient(to right, var(--surface) 65%, transparent);
  }
</style>
