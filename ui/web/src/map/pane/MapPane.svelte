<script lang="ts">
  import { strings } from "../../core/strings";
  import type { Point } from "../layout/geometry";
  import { edgeKey } from "../../core/protocol/ids";
  import { loadLogos } from "../logos/logos.svelte";
  import { partOf, roomOf } from "../../core/overview/overview";
  import { layoutOf } from "../../core/model/url";
  import { MapView, type MapElement } from "../view/map-view";
  import type { Session } from "../../core/session/session";
  import type { Theme } from "../appearance/theme.svelte";
  import Outdated from "../../core/kit/Outdated.svelte";
  import Breadcrumbs from "./Breadcrumbs.svelte";
  import EmptyState from "./EmptyState.svelte";
  import FocusBar from "./FocusBar.svelte";
  import MapMetric from "../metrics/MapMetric.svelte";
  import MapTools from "./MapTools.svelte";
  import NodeList from "./NodeList.svelte";

  interface Props {
    session: Session;
    theme: Theme;
    /** Whether a service hosts the page. */
    isHosted: boolean;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** The map, for the keyboard shortcuts of the page. */
    map?: MapView | undefined;
  }
  let { session, theme, isHosted, covered, nowMs, map = $bindable() }: Props = $props();

  /** Distance between the pointer and the tooltip, in pixels. */
  const TIP_GAP = 12;
  /** If the pointer is further than this from the top of the map, in pixels, the tooltip is above the pointer. */
  const TIP_ROOM = 110;

  let canvas = $state<HTMLCanvasElement>();
  let pane = $state<HTMLElement>();
  let hovered = $state.raw<MapElement | null>(null);
  let pointer = $state.raw<Point>({ x: 0, y: 0 });
  let keyboard = $state<string | null>(null);
  let places = $state.raw<ReadonlyMap<string, Point>>();
  let gain = $state(1);
  let outside = $state(0);

  const hover = $derived(hovered && "id" in hovered ? hovered.id : null);
  /** Key of the hovered edge. `null` if the edge is no longer on the map. */
  const hoverEdge = $derived.by(() => {
    if (!hovered || !("source" in hovered)) return null;
    const { source, target } = hovered;
    return session.mapNodes.get(source)?.adjacency.includes(target) ? edgeKey(source, target) : null;
  });
  const tip = $derived.by(() => {
    if (hover !== null && session.partOfCard(hover))
      return strings.openGroup(session.mapNodes.get(hover)?.label ?? "");
    if (hover !== null) return session.reasons?.get(hover)?.join(", ") ?? "";
    if (hovered && "title" in hovered) return isOpen(hovered.title) ? "" : strings.openGroup(hovered.title);
    // The selected edge has no tooltip, because its open details already show more.
    if (hoverEdge === null || hoverEdge === selectedEdge || !hovered || !("source" in hovered)) return "";
    const name = (id: string): string => session.mapNodes.get(id)?.label ?? id;
    const failure = map?.scene.changes?.reasons?.get(hoverEdge);
    return strings.edgeTip(
      name(hovered.source),
      name(hovered.target),
      session.mapEdgeStats.get(hoverEdge),
      failure,
    );
  });
  const selectedEdge = $derived(
    session.selectedEdge
      ? edgeKey(
          session.standInOf(session.selectedEdge.source),
          session.standInOf(session.selectedEdge.target),
        )
      : null,
  );
  let size = $state.raw({ width: 0, height: 0 });
  let pixelRatio = $state(devicePixelRatio);
  /** Whether the tooltip is to the left of the pointer, because it has more room there. */
  const toLeft = $derived(pointer.x > size.width / 2);
  /** Whether the tooltip is above the pointer. */
  const above = $derived(pointer.y > TIP_ROOM);

  const hasFocusBar = $derived(session.selected !== null && session.nodes.has(session.selected));
  const stale = $derived(session.state.link.status === "lost");
  const empty = $derived(session.nodes.size === 0);

  $effect(() => {
    if (!canvas || !pane) return;
    const view = new MapView(canvas, session.jobs, {
      onHover: (what, at) => {
        if (JSON.stringify(what) !== JSON.stringify(hovered)) hovered = what;
        if (what) pointer = at;
      },
      onSelect: (what) => select(what),
      onFocus: (id) => {
        const card = session.cardOf(id);
        if (card) session.go.focusOn(card);
      },
      onPlaced: (placesNow, gainNow, outsideNow) =>
        ([places, gain, outside] = [placesNow, gainNow, outsideNow]),
      onFit: () => (outside = 0),
      onSpot: (spot) => session.go.setSpot(spot),
      onTidy: () => {
        session.go.closeStacks();
        session.replan();
      },
    });
    map = view;
    const observer = new ResizeObserver(([entry]) => {
      if (!entry) return;
      const { width, height } = entry.contentRect;
      size = { width, height };
      session.room = roomOf(width, height);
      pixelRatio = devicePixelRatio;
    });
    observer.observe(pane);
    return () => {
      observer.disconnect();
      view.destroy();
      map = undefined;
    };
  });

  // The ratio changes when the window moves to another monitor.
  $effect(() => {
    const resolution = matchMedia(`(resolution: ${pixelRatio}dppx)`);
    resolution.onchange = () => (pixelRatio = devicePixelRatio);
    return () => (resolution.onchange = null);
  });
  $effect(() => {
    if (size.width > 0) map?.resize(size.width, size.height, pixelRatio);
  });

  /** Below the resources view the map gets no updates. It catches up when the user returns. The table can save a picture of the map. */
  const isPaused = $derived(session.mode === "resources");
  const updated = $derived(isPaused ? undefined : map);
  $effect.pre(() => map?.setReducedMotion(theme.isStill));

  const { options, pastMs } = $derived(session.shown);
  /** The problems decide which groups are folded. */
  const loaded = $derived(session.shown.loaded && (session.shown.hasProblems || session.plan.core === null));
  const { topologyId, grouping, inside, focus } = $derived(session.shown.view);
  const arrangement = $derived(JSON.stringify([grouping, inside, focus, session.plan]));
  // This runs before the page is updated, so that the worker computes the layout in the meantime.
  $effect.pre(() => {
    const { mapNodes: nodes, mapGraph: graph, folding, filterQuery: filter, commonEdges: common } = session;
    updated?.setContent({
      topologyId,
      loaded,
      nodes,
      graph,
      folding,
      common,
      arrangement,
      filter,
      options,
      pastMs,
    });
  });
  const spot = $derived(session.state.view.spot);
  const layout = $derived(layoutOf(session.state.view));
  $effect(() => {
    if (layout) map?.viewpoint.setSpot(spot);
  });
  $effect(() => updated?.setClock(nowMs));
  $effect(() => map?.setPalette(theme.palette));
  const needsLogos = $derived(places !== undefined || isPaused);
  $effect(() => {
    if (needsLogos) void loadLogos().then(() => map?.draw());
  });
  $effect(() => map?.viewpoint.cover(covered));
  $effect(() => updated?.setEdgeStats(session.mapEdgeStats, session.lines));
  $effect(() => {
    const standIn = (id: string | null): string | null => id && session.standInOf(id);
    const { marked, hops, path } = session;
    const found = marked && new Set([...marked].map((id) => session.standInOf(id)));
    const selected = standIn(session.selected);
    updated?.setFocus({
      hover,
      keyboard: standIn(keyboard),
      selected,
      centres: session.centres,
      hops,
      path,
      hoverEdge,
      selectedEdge,
      found,
    });
  });
  $effect(() => {
    if (canvas) canvas.style.cursor = hover === null && hoverEdge === null && tip === "" ? "grab" : "pointer";
  });

  function select(what: MapElement | null): void {
    const isCard = what !== null && "id" in what && session.partOfCard(what.id) !== "";
    if (isCard) hovered = null;
    const reference = what && !isCard && problemOf(what);
    if (what === null) session.go.closeAll();
    else if (reference && !session.isChoosingPath) session.go.openProblem(reference);
    else if ("id" in what) session.go.choose(what.id);
    else if ("source" in what) selectEdge(what);
    else if (!isOpen(what.title)) session.go.enter(partOf(grouping, what.title));
  }

  /** The view has no details for a placeholder or a failing edge, so a click opens their problem. */
  function problemOf(what: MapElement): string | undefined {
    const ends = "source" in what ? [what.source, what.target] : "id" in what ? [what.id] : [];
    const isClicked = (ids: readonly string[]): boolean =>
      ids.length === ends.length && ids.every((id, i) => session.standInOf(id) === ends[i]);
    return session.overlay?.owners.find(({ ids }) => isClicked(ids))?.reference;
  }

  /** Only edges between single nodes have details of their own. The details of an end list all its connections. */
  function selectEdge({ source, target }: { source: string; target: string }): void {
    const [hasSource, hasTarget] = [session.nodes.has(source), session.nodes.has(target)];
    if (hasSource && hasTarget) session.go.open({ topologyId, source, target }, true);
    else session.go.choose(hasSource ? source : target);
  }

  const isOpen = (title: string): boolean => inside.includes(partOf(grouping, title));
</script>

<section
  class="pane"
  bind:this={pane}
  aria-label={strings.mapLabel(
    strings.nodeCount(session.nodes.size),
    strings.edgeCount(session.graph.edgeCount),
  )}
>
  <canvas bind:this={canvas} class={{ stale }} aria-hidden="true"></canvas>
  {#if map && session.marks}
    {#await import("./MapChanges.svelte") then { default: MapChanges }}
      <MapChanges {session} {map} marks={session.marks} />
    {:catch}
      <Outdated />
    {/await}
  {/if}
  {#if updated && session.shownMetricId}
    <MapMetric {session} map={updated} {covered} />
  {/if}
  {#if map && loaded && (focus !== "" || inside.length > 0)}<Breadcrumbs
      {session}
      viewpoint={map.viewpoint}
    />{/if}
  {#if hasFocusBar}
    <FocusBar {session} {covered} />
  {/if}
  <!-- The list has hundreds of elements. It is created after the first map, so that it does not delay it. -->
  {#if places && !isPaused}
    <NodeList
      {session}
      {places}
      {nowMs}
      onfocus={(id) => (keyboard = id)}
      onselect={(id) => select({ id })}
    />
  {/if}
  {#if tip !== ""}
    <p
      class="tip tooltip"
      aria-hidden="true"
      style:left={toLeft ? null : `${pointer.x + TIP_GAP}px`}
      style:right={toLeft ? `${size.width - pointer.x + TIP_GAP}px` : null}
      style:top={above ? null : `${pointer.y + TIP_GAP}px`}
      style:bottom={above ? `${size.height - pointer.y + TIP_GAP}px` : null}
    >
      {tip}
    </p>
  {/if}
  <p class="hidden-visually" role="status">{tip}</p>
  {#if loaded && empty}
    <EmptyState {session} {isHosted} {covered} />
  {:else if !loaded && !stale}
    <p class="loading" role="status">{strings.loading}</p>
  {/if}
  <MapTools {session} {map} {covered} {hasFocusBar} {gain} {outside} />
</section>

<style>
  .pane {
    position: relative;
    min-block-size: 0;
    overflow: hidden;
  }

  canvas {
    position: absolute;
    inset: 0;
    inline-size: 100%;
    block-size: 100%;
    touch-action: none;
    transition:
      filter 300ms,
      opacity 300ms;
  }

  .tip {
    position: absolute;
    max-inline-size: min(360px, 70%);
    padding: 4px 9px;
  }

  canvas.stale {
    filter: grayscale(0.85);
    opacity: 0.6;
  }

  .loading {
    position: absolute;
    inset: 45% 0 auto;
    color: var(--muted);
    text-align: center;
    animation: appear 300ms 400ms backwards;
  }

  @keyframes appear {
    from {
      opacity: 0;
    }
  }
</style>
