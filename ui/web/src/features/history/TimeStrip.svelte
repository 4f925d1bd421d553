<!-- The time strip in the bottom bar. It shows the time of a past map, and opens to let the user choose another time. -->
<script lang="ts">
  import { onMount, untrack } from "svelte";
  import { offerCommands } from "../commands/offers.svelte";
  import type { MapView } from "../../map/view/map-view";
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import { frameShowing } from "./axis";
  import Bars from "./Bars.svelte";
  import { LIVE, Past, type Direction, type Marker } from "./past.svelte";
  import Period from "./Period.svelte";
  import { Reservations } from "./reservations";
  import { historyStrings } from "./strings";
  import TimeField from "./TimeField.svelte";
  import { Timeline } from "./timeline.svelte";
  import { formatMoment, formatTimeAgo, rfc3339 } from "../../core/times";
  import Track from "./Track.svelte";

  interface Props {
    session: Session;
    map: MapView | undefined;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, map, nowMs }: Props = $props();

  const [past, timeline] = untrack(() => [new Past(session), new Timeline(session)] as const);
  const reservations = new Reservations();

  let toggle = $state<HTMLElement>();
  let track = $state<{ focus: () => void }>();
  let touched = $state<Marker>("at");
  /** The marker that keys, buttons and typed times move. */
  const active = $derived(past.markers.compare === "" ? "at" : touched);
  const hasHistory = $derived(session.state.peer?.hasHistory === true);
  const { overview, span, isOpen } = $derived(timeline);
  const hasOverview = $derived(overview !== null);
  /** The times of the markers, the earlier one first. Empty while the page is live. */
  const timesMs = $derived(
    Object.values(past.markers)
      .filter((time) => time !== "")
      .map((time) => Date.parse(time))
      .sort((a, b) => a - b),
  );
  const lastMs = $derived(timesMs.at(-1));

  onMount(() => {
    timeline.isOpen = session.isPast;
    return past.start();
  });
  $effect(() => (hasHistory ? timeline.watch() : undefined));
  $effect(() => {
    if (map) map.reserve = session.isPast ? (request, last) => reservations.complete(request, last) : null;
  });
  // The period follows markers that leave it.
  $effect(() => {
    void [timesMs, hasOverview];
    untrack(() => {
      if (!overview || timeline.held) return;
      timeline.frame = frameShowing(
        timeline.frame,
        timesMs.length > 0 ? timesMs : [overview.reach.toMs],
        overview.reach,
      );
    });
  });

  /** A screen does not show the strip. */
  const isHidden = $derived(session.screen !== "");

  offerCommands(() => [
    {
      title: historyStrings.toggle,
      keys: ["h"],
      isDisabled: isHidden,
      run: () => (timeline.isOpen = !isOpen),
    },
    ...(["earlier", "later"] as const).map((direction) => ({
      title: historyStrings.steps[direction],
      keys: [direction === "earlier" ? "ArrowLeft" : "ArrowRight"],
      isDisabled: !isOpen && !session.isPast,
      run: (press: { repeat: boolean }) => void step(direction, press.repeat),
    })),
    {
      title: historyStrings.backToLive,
      keys: ["L"],
      isDisabled: lastMs === undefined,
      run: () => past.jump(LIVE),
    },
  ]);

  /** The button for this disappears, so the focus moves to another one. */
  function backToLive(): void {
    past.jump(LIVE);
    toggle?.focus();
  }

  /** The focus leaves the field, because the keys of the page do not work in it. */
  function goToTyped(atMs: number): void {
    past.jump({ [active]: rfc3339(atMs) });
    track?.focus();
  }

  async function step(direction: Direction, continues: boolean): Promise<void> {
    if (session.isPast) return past.step({ marker: active, direction, continues });
    if (direction === "later" || continues) return;
    past.jump({ at: rfc3339(await timeline.latestMs()) });
    past.step({ marker: "at", direction, continues: true });
  }

  /** Compares the shown moment with the last one. If both would be the same, the other moment is the middle of the strip. */
  async function toggleComparison(): Promise<void> {
    if (past.markers.compare !== "") return past.jump({ compare: "" });
    const latestMs = await timeline.latestMs();
    const isEarlier = Date.parse(past.markers.at) < latestMs;
    // The strip shows at least a minute, so it can begin before the history.
    const firstMs = Math.max(span?.fromMs ?? latestMs, overview?.reach.fromMs ?? 0);
    const middleMs = Math.max(firstMs, Math.round((firstMs + latestMs) / 2000) * 1000);
    touched = isEarlier ? "compare" : "at";
    past.jump({ at: isEarlier ? past.markers.at : rfc3339(middleMs), compare: rfc3339(latestMs) });
  }
</script>

<section class={{ past: session.isPast }} aria-label={historyStrings.history} aria-busy={past.isLoading}>
  {#if session.isPast}
    <div class="tint"></div>
  {/if}
  {#if lastMs !== undefined}
    <p class="time" role="status" aria-live="off">
      <Icon name="clock" size={14} />
      <span class="truncate">
        <b>{timesMs.map((atMs) => formatMoment(atMs, nowMs)).join(" → ")}</b><span
          class={{ wide: timesMs.length > 1 }}
        >
          , {formatTimeAgo(lastMs, nowMs)}
        </span>
      </span>
    </p>
  {/if}
  <span class="end" role="status">{past.end ? historyStrings.ends[past.end] : ""}</span>
  {#if session.isPast}
    <button type="button" class="button back" title={historyStrings.backToLiveHint} onclick={backToLive}>
      <span class="state-dot"></span>{historyStrings.backToLive}
    </button>
  {/if}
  {#if isOpen}
    <div class="tools">
      {#each ["earlier", "later"] as const as direction (direction)}
        <button
          type="button"
          class="button step {direction}"
          aria-label={historyStrings.steps[direction]}
          aria-disabled={past.end === direction || (direction === "later" && !session.isPast)}
          title="{historyStrings.steps[direction]} ({direction === 'earlier' ? '←' : '→'})"
          onclick={() => step(direction, false)}
        >
          <Icon name="back" size={14} />
        </button>
      {/each}
      <TimeField latestMs={() => timeline.latestMs()} ongo={goToTyped} />
      <button
        type="button"
        class="button"
        aria-pressed={past.markers.compare !== ""}
        title={historyStrings.compareHint}
        onclick={toggleComparison}
      >
        {historyStrings.compare}
      </button>
    </div>
  {/if}
  <button
    type="button"
    class="toggle bar-button"
    bind:this={toggle}
    aria-expanded={isOpen}
    title={historyStrings.historyHint}
    onclick={() => (timeline.isOpen = !isOpen)}
  >
    {#if !isOpen && overview?.problem}
      <span class="warn" role="img" aria-label={historyStrings.problem}><Icon name="warn" size={13} /></span>
    {/if}
    {#if !isOpen && overview && span}
      <span class="preview">
        <Bars {span} bars={timeline.bars} gaps={overview.gaps} problems={timeline.problemSpans} />
      </span>
    {/if}
    <span class="name">{historyStrings.history}</span><Icon name={isOpen ? "chevron" : "up"} size={13} />
  </button>
  {#if isOpen}
    <div class="body">
      <div class="axis">
        {#if span}
          <Track
            bind:this={track}
            {past}
            {timeline}
            {span}
            {nowMs}
            bind:active={() => active, (marker) => (touched = marker)}
            onstep={step}
          />
        {/if}
      </div>
      {#if overview && span}
        <Period
          {timeline}
          {overview}
          {nowMs}
          focusMs={Date.parse(past.markers[active]) || overview.reach.toMs}
        />
      {/if}
    </div>
  {/if}
</section>

<style>
  /* The parts of the strip share the row of the bottom bar. */
  section {
    display: contents;
  }

  .tint {
    position: fixed;
    z-index: 3;
    inset: 0;
    background: light-dark(rgb(214 150 40 / 0.09), rgb(255 150 30 / 0.085));
    box-shadow: inset 0 0 0 2px color-mix(in srgb, var(--past) 45%, transparent);
    pointer-events: none;
  }

  .time,
  .tools,
  .back {
    display: flex;
    align-items: center;
    gap: 7px;
    white-space: nowrap;
  }

  .time {
    flex: 4 1 0;
    order: -1;
    min-inline-size: 0;
    max-inline-size: max-content;
    block-size: 38px;
    color: var(--past);
  }

  .state-dot {
    background: var(--ok);
  }

  .button {
    flex: none;
  }

  .past .button:not(:hover, [aria-disabled="true"], [aria-pressed="true"]),
  .past .tools :global(.field) {
    background: var(--surface);
  }

  .button[aria-pressed="true"] {
    background: var(--past);
    box-shadow: none;
    color: var(--surface);
  }

  .back {
    block-size: 24px;
    border-radius: 12px;
  }

  .tools {
    flex: 0 0 300px;
    gap: 6px;
    min-inline-size: 0;
  }

  .end {
    position: absolute;
    inset-block-end: 100%;
    inset-inline-start: 0;
    background: var(--past-soft);
  }

  .end:not(:empty) {
    padding: 4px 16px;
  }

  .step {
    inline-size: 28px;
    padding: 0;
  }

  .later :global(svg) {
    scale: -1 1;
  }

  .toggle {
    margin-inline-end: -8px;
  }

  .warn {
    display: flex;
    color: var(--warn);
  }

  .preview {
    position: relative;
    inline-size: 120px;
    block-size: 14px;
    margin-inline: 4px 8px;
  }

  .body {
    flex-basis: 100%;
    min-inline-size: 0;
    min-block-size: 116px;
    padding-block-end: 8px;
  }

  .axis {
    block-size: 76px;
    margin-block-end: 4px;
  }

  @media (width < 760px) {
    .time {
      max-inline-size: none;
    }

    .wide,
    .preview {
      display: none;
    }

    /* The time needs the room. Screen readers still read the name. */
    .past .name {
      position: absolute;
      clip-path: inset(50%);
      inset-inline-start: 0;
    }

    .tools {
      flex-basis: 100%;
      order: 1;
      margin-block-end: 8px;
    }

    .step {
      inline-size: 40px;
    }

    .body {
      order: 1;
      min-block-size: 124px;
    }

    .axis {
      block-size: 62px;
    }
  }
</style>
