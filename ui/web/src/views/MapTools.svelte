<script lang="ts">
  import { hasLayers } from "../layers/choice";
  import LayerButton from "../layers/LayerButton.svelte";
  import LayerChooser from "../layers/LayerChooser.svelte";
  import { strings } from "../strings";
  import { viewStrings } from "./strings";
  import type { MapView } from "../scene/map";
  import type { Session } from "../session";
  import { LINE_MODES } from "../model/url";
  import IconButton from "../kit/IconButton.svelte";
  import SegmentedControl from "../kit/SegmentedControl.svelte";

  interface Props {
    session: Session;
    map: MapView | undefined;
    covered: number;
    /** Whether the tools for the selected node take the place of the bottom row. */
    hasFocusBar: boolean;
  }
  let { session, map, covered, hasFocusBar }: Props = $props();

  let tools = $state<HTMLElement>();
  /** Whether to show the choice of line modes. Without edge statistics all modes look the same. */
  const weighable = $derived(session.edgeStats.size > 0 || session.lines !== "plain");
  const lines = LINE_MODES.map((value) => ({
    value,
    label: viewStrings.lines[value],
    title: viewStrings.linesHint,
  }));
  const isLayered = $derived(hasLayers(session) && session.nodes.size > 0);
  const hidden = $derived(session.topology?.filteredCount ?? 0);

  $effect(() => {
    if (tools) tools.style.insetInlineEnd = `${16 + covered}px`;
  });
</script>

<div class="bottom not-on-screens" style:visibility={hasFocusBar ? "hidden" : null}>
  {#if weighable}
    <div class="lines on-map minor">
      <span aria-hidden="true">{viewStrings.linesLabel}</span>
      <SegmentedControl
        label={viewStrings.linesLabel}
        choices={lines}
        chosen={[session.lines]}
        onchoose={(value) => session.go.setLineMode(LINE_MODES.find((one) => one === value) ?? "plain")}
      />
    </div>
  {/if}
  {#if isLayered}<LayerChooser {session} />{/if}

  <p class="counts on-map minor">
    <span>{strings.nodeCount(session.nodes.size)}</span>
    <span>{strings.edgeCount(session.graph.edgeCount)}</span>
    {#if hidden > 0}<span>{viewStrings.hiddenCount(hidden)}</span>{/if}
    {#if session.hiddenCount > 0}<span
        >{viewStrings.hiddenBySearch(session.hiddenCount, session.state.view.onlyUnused)}</span
      >{/if}
    {#if session.state.leftOut.size > 0}<span class="warn"
        >{viewStrings.leftOut(session.state.leftOut.size)}</span
      >{/if}
  </p>
</div>

<div class="tools not-in-kiosk card low" bind:this={tools}>
  {#if isLayered}<LayerButton {session} />{/if}
  <IconButton icon="plus" label={viewStrings.zoomIn} keys="+" onclick={() => map?.viewpoint.zoomBy(1)} />
  <IconButton icon="minus" label={viewStrings.zoomOut} keys="−" onclick={() => map?.viewpoint.zoomBy(-1)} />
  <IconButton icon="fit" label={viewStrings.fit} keys="f" onclick={() => map?.viewpoint.fit()} />
  <IconButton icon="tidy" label={viewStrings.tidy} keys="a" onclick={() => map?.tidy()} />
</div>

<style>
  .bottom {
    position: absolute;
    inset-block-end: 12px;
    inset-inline: 16px 60px;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 14px;
    pointer-events: none;
  }

  .counts {
    flex-wrap: wrap;
    gap: 0 6px;
    font-variant-numeric: tabular-nums;
    pointer-events: none;
  }

  .counts span + span::before {
    content: "·";
    margin-inline-end: 6px;
  }

  .warn {
    color: var(--warn);
  }

  .tools {
    position: absolute;
    inset-block-end: 14px;
    inset-inline-end: 16px;
    display: flex;
    flex-direction: column;
    padding: 3px;
    border-radius: var(--radius);
    transition: inset-inline-end var(--quick);
  }

  /* Wide screens have `LayerChooser` instead. */
  @media (width >= 760px) {
    .tools > :global(.layer-button) {
      display: none;
    }
  }

  /* Narrow screens have room for one row. The tabs show the number of nodes too. */
  @media (width < 560px) {
    .lines ~ .counts span:not(.warn) {
      display: none;
    }
  }
</style>
