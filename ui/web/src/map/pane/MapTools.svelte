<!-- The hints and the zoom buttons. They lie in the margin below the fitted map: see `map/scene/camera.ts`. -->
<script lang="ts">
  import { untrack } from "svelte";
  import Icon from "../../core/kit/Icon.svelte";
  import IconButton from "../../core/kit/IconButton.svelte";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import type { MapView } from "../view/map-view";
  import type { Session } from "../../core/session/session";
  import MetricsNotes from "../metrics/MetricsNotes.svelte";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    session: Session;
    map: MapView | undefined;
    covered: number;
    /** Whether the tools for the selected node take the place of the hints. */
    hasFocusBar: boolean;
    /** How much a new layout would improve the map: see `gain` in `LayoutReply`. */
    gain: number;
    /** Number of nodes outside the screen after the last layout. */
    outside: number;
  }
  let { session, map, covered, hasFocusBar, gain, outside }: Props = $props();

  /** Minimum improvement for which a new layout is suggested. */
  const GAIN_HINT = 1.35;

  const needsTidying = $derived(gain >= GAIN_HINT || session.isPlanOutdated);

  // Nobody clicks the hint on a wall screen, whose layout would become worse for weeks.
  $effect(() => {
    if (session.screen === "kiosk" && needsTidying) untrack(() => map?.tidy());
  });

  function* nodesOnScreen(): Generator<NodeSummary> {
    const { folding, nodes } = session;
    for (const item of map?.scene.items.values() ?? []) {
      const members = map?.viewpoint.isOnScreen(item) ? folding.shown.get(item.id)?.members : undefined;
      yield* members?.flatMap((id) => nodes.get(id) ?? []) ?? [];
    }
  }
</script>

<div class="row" style:inset-inline-end="{covered + 12}px">
  <div class="hints" style:visibility={hasFocusBar ? "hidden" : null}>
    {#if outside > 0}
      <button type="button" class="pill" onclick={() => map?.viewpoint.fit()}>
        <Icon name="fit" size={13} />{viewStrings.outside(outside)}
      </button>
    {/if}
    {#if needsTidying}
      <button type="button" class="pill" onclick={() => map?.tidy()}>
        <Icon name="tidy" size={13} />{viewStrings.tidyHint}
      </button>
    {/if}
    {#if session.mode !== "resources"}<MetricsNotes {session} {nodesOnScreen} />{/if}
  </div>
  <div class="zoom not-in-kiosk card low">
    <IconButton icon="minus" label={viewStrings.zoomOut} keys="−" onclick={() => map?.viewpoint.zoomBy(-1)} />
    <IconButton icon="plus" label={viewStrings.zoomIn} keys="+" onclick={() => map?.viewpoint.zoomBy(1)} />
    <IconButton icon="fit" label={viewStrings.fit} keys="f" onclick={() => map?.viewpoint.fit()} />
  </div>
</div>

<style>
  .row {
    position: absolute;
    inset-block-end: 8px;
    inset-inline-start: 8px;
    display: flex;
    align-items: center;
    justify-content: end;
    gap: 4px;
    pointer-events: none;
    transition: inset-inline-end var(--quick);
  }

  .row > * {
    display: flex;
    pointer-events: auto;
  }

  .hints {
    gap: 8px;
    padding: 4px;
    overflow-x: auto;
    scrollbar-width: none;
  }

  .pill {
    flex: none;
    background: var(--surface);
    box-shadow: 0 0 0 1px var(--line-strong);
    color: var(--accent);
  }

  .pill:hover {
    box-shadow: 0 0 0 1.5px currentColor;
  }

  .zoom {
    border-radius: var(--radius);
  }
</style>
