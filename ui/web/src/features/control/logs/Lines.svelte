<script lang="ts">
  import { untrack } from "svelte";
  import { LineView } from "./line-view";

  interface Props {
    label: string;
    isWrapped: boolean;
    /** Hides all lines without the searched text. */
    onlyFound?: boolean;
    /** Hides the prefix of each line, for example its time. */
    hidesPrefix?: boolean;
    /**
     * Whether the newest line stays visible. It becomes false when the user scrolls up, and true when the user scrolls
     * to the end.
     */
    isFollowing?: boolean;
    /** Called once, when lines can be added. The returned function is called when the view is removed. */
    onready: (view: LineView) => () => void;
    /** Called when the user scrolls up near the first line. */
    ontop?: () => void;
  }
  let {
    label,
    isWrapped,
    onlyFound = false,
    hidesPrefix = false,
    isFollowing = $bindable(false),
    onready,
    ontop,
  }: Props = $props();

  /** Older lines are requested at this distance from the top, in pixels. */
  const NEAR_TOP = 400;

  let scroller = $state.raw<HTMLElement>();
  let lastTop = 0;
  /** Whether a scroll event can come from the user. New and removed lines cause scroll events too. */
  let isTouched = false;

  function prepare(host: HTMLElement): () => void {
    // `scroller` is not set yet, so the element around the lines comes from `host`.
    const [stop, around] = [
      untrack(() => onready(new LineView(host, () => (isTouched = false)))),
      host.parentElement,
    ];
    const observer = new ResizeObserver(() => isFollowing && scrollToEnd());
    observer.observe(host);
    if (around) observer.observe(around);
    return () => {
      observer.disconnect();
      stop();
    };
  }

  $effect(() => {
    if (isFollowing) scrollToEnd();
  });

  function scrollToEnd(): void {
    if (!scroller) return;
    scroller.scrollTop = scroller.scrollHeight;
    lastTop = scroller.scrollTop;
    isTouched = false;
  }

  function touch(): void {
    isTouched = true;
  }

  function onscroll({ currentTarget }: { currentTarget: HTMLElement }): void {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget;
    if (isTouched && scrollTop < lastTop - 1) goUp(scrollTop);
    else if (isTouched && scrollTop + clientHeight >= scrollHeight - 2) isFollowing = true;
    lastTop = scrollTop;
  }

  function goUp(scrollTop: number): void {
    isFollowing = false;
    if (scrollTop < NEAR_TOP) ontop?.();
  }

  /** At the very top, the wheel causes no scroll event. */
  function onwheel({ currentTarget, deltaY }: WheelEvent & { currentTarget: HTMLElement }): void {
    touch();
    if (deltaY < 0 && currentTarget.scrollTop === 0) ontop?.();
  }
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex, a11y_no_noninteractive_element_interactions (a scrolling region must be reachable by keyboard) -->
<div
  class={["scroller scroll", { wrapped: isWrapped, "only-found": onlyFound, "without-prefix": hidesPrefix }]}
  tabindex="0"
  role="group"
  aria-label={label}
  bind:this={scroller}
  {onscroll}
  {onwheel}
  onpointerdown={touch}
  ontouchmove={touch}
  onkeydown={touch}
>
  <div class="lines" {@attach prepare}></div>
</div>

<style>
  .scroller {
    overscroll-behavior: contain;
    background: var(--pane);
  }

  .lines {
    --prefix: 22ch;
    inline-size: max-content;
    min-inline-size: 100%;
    padding-block: 4px;
    direction: ltr;
    font: 12px/18px var(--mono);
    tab-size: 8;
    white-space: pre;
  }

  .wrapped .lines {
    inline-size: auto;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }

  .lines :global(.block) {
    content-visibility: auto;
    contain-intrinsic-size: auto 1800px;
  }

  .lines :global(.line) {
    padding-inline: 11px 14px;
    border-inline-start: 3px solid transparent;
    unicode-bidi: isolate;
  }

  .lines :global(.stderr) {
    border-inline-start-color: var(--warn);
  }

  .lines :global(.debug) {
    color: var(--muted);
  }

  .lines :global(.warning) {
    color: light-dark(#8a5a00, #f5b454);
  }

  .lines :global(:is(.error, .fatal)) {
    color: var(--danger);
  }

  .lines :global(.fatal) {
    font-weight: 700;
  }

  .lines :global(button) {
    margin-inline-start: 1ch;
    padding: 0 4px;
    border: 1px solid var(--line);
    border-radius: 4px;
    background: var(--surface);
    color: var(--muted);
    font: inherit;
    font-weight: 400;
    line-height: 14px;
    text-indent: 0;
    cursor: pointer;
    user-select: none;
  }

  .lines :global(.details) {
    display: block;
    padding: 2px 0 4px 2ch;
    color: var(--text);
    font-weight: 400;
    text-indent: 0;
  }

  .lines :global(.current) {
    background: var(--accent-soft);
    box-shadow: inset 0 0 0 1px var(--accent);
  }

  .lines :global(mark) {
    border-radius: 2px;
    background: var(--mark);
    color: inherit;
  }

  .lines :global(.prefix) {
    display: inline-block;
    inline-size: var(--prefix);
    color: var(--muted);
    text-indent: 0;
  }

  /* The second row of a long line begins below the text of the line, not below its time. */
  .wrapped:not(.without-prefix) .lines :global(.line) {
    padding-inline-start: calc(11px + var(--prefix));
    text-indent: calc(-1 * var(--prefix));
  }

  /* In a narrow pane, the time would take half of each row. So it is above its line. */
  @container (width < 480px) {
    .wrapped:not(.without-prefix) .lines :global(.line) {
      padding-inline-start: 11px;
      text-indent: 0;
    }

    .wrapped:not(.without-prefix) .lines :global(.prefix) {
      display: block;
      font-size: 10px;
    }
  }

  .only-found .lines :global(.line:not(.match)),
  .without-prefix .lines :global(.prefix) {
    display: none;
  }

  .lines :global(.suffix) {
    color: var(--muted);
    font-style: italic;
  }

  .lines :global(.bold) {
    font-weight: 700;
  }

  .lines :global(.faint),
  .lines :global(.ansi-0),
  .lines :global(.ansi-7) {
    color: var(--muted);
  }

  .lines :global(.ansi-1) {
    color: light-dark(#b3261e, #ff7b72);
  }

  .lines :global(.ansi-2) {
    color: light-dark(#1a7f4b, #4cc38a);
  }

  .lines :global(.ansi-3) {
    color: light-dark(#8a5a00, #f5b454);
  }

  .lines :global(.ansi-4) {
    color: light-dark(#3d50df, #8ea2ff);
  }

  .lines :global(.ansi-5) {
    color: light-dark(#8a2fb0, #d69bf0);
  }

  .lines :global(.ansi-6) {
    color: light-dark(#0a6f7f, #5fd0dd);
  }

  @media (pointer: coarse) {
    .lines :global(button) {
      min-block-size: 36px;
    }
  }
</style>
