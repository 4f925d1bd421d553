<script lang="ts">
  import { untrack } from "svelte";
  import { findingsOf, type Finding } from "../model/findings";
  import type { NodeSummary } from "../model/protocol";
  import { liveUrl } from "../net/api";
  import { watchMembers } from "../net/members";
  import type { MapView } from "../scene/map";
  import type { Session } from "../session";
  import { viewStrings } from "./strings";
  import Icon from "../kit/Icon.svelte";
  import MetricsNotes from "./MetricsNotes.svelte";

  interface Props {
    session: Session;
    map: MapView | undefined;
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** How much a new layout would improve the map: see `gain` in `LayoutReply`. */
    gain: number;
    /** Number of nodes outside the screen after the last layout. */
    outside: number;
  }
  let { session, map, covered, nowMs, gain, outside }: Props = $props();

  /** Minimum improvement for which a new layout is suggested. */
  const GAIN_HINT = 1.35;

  const ICONS = { silent: "clock", trouble: "warn", new: "plus", busiest: "up" } as const;

  /** The topology whose nodes the findings count. */
  const topologyId = $derived(session.family?.id ?? session.state.view.topologyId);
  /** The stream of the members. Empty if the nodes on the map are no groups, and in the past. */
  const membersUrl = $derived.by(() => {
    const { view } = session.state;
    return topologyId === view.topologyId || session.isPast
      ? ""
      : liveUrl(document.baseURI, topologyId, view.options);
  });
  let received = $state.raw<{ url: string; nodes: ReadonlyMap<string, NodeSummary> }>();
  const members = $derived(received?.url === membersUrl ? received.nodes : undefined);
  /** Only the stream of the map notices a dead network soon. So the stream of the members ends and starts with it. */
  const isLive = $derived(session.state.link.status === "live");
  $effect(() => {
    const url = membersUrl;
    if (url === "") received = undefined;
    else if (isLive) return watchMembers(url, session.jobs, (nodes) => (received = { url, nodes }));
    return undefined;
  });

  /** The findings read all nodes, so they follow the clock only in steps of ten seconds. */
  const coarseMs = $derived(nowMs - (nowMs % 10_000));
  let findings = $state.raw<Finding[]>([]);
  $effect(() => {
    // A comparison has nodes of two moments, and its own summary.
    const nodes = session.changeMarks ? [] : [...(members ?? session.allNodes).values()];
    void session.jobs.run(findingsOf(nodes, coarseMs)).then((found) => (findings = found));
  });

  // Nobody clicks the hint on a wall screen, whose layout would become worse for weeks.
  $effect(() => {
    if (session.screen === "kiosk" && gain >= GAIN_HINT) untrack(() => map?.tidy());
  });

  const { missingEdges } = $derived(session);

  function* nodesOnScreen(): Generator<NodeSummary> {
    const { folding, nodes } = session;
    for (const item of map?.scene.items.values() ?? []) {
      const members = map?.viewpoint.isOnScreen(item) ? folding.shown.get(item.id)?.members : undefined;
      yield* members?.flatMap((id) => nodes.get(id) ?? []) ?? [];
    }
  }

  function show(finding: Finding): void {
    // A group is stale only if all its members are. So the search would find nothing among the groups.
    if (finding.kind === "silent" && finding.search !== session.filterQuery)
      session.go.openTopology(topologyId);
    if ("search" in finding) return session.go.toggleFilter(finding.search);
    session.go.open({ topologyId, id: finding.id }, true);
    session.go.setQuery("");
    if (!members) session.go.setMetric(finding.metricId);
  }
</script>

<!-- The strip lies over the map, so that the map does not move when a finding appears. -->
<div
  class="strip"
  role="group"
  aria-label={viewStrings.findings}
  style:max-inline-size="calc(100% - {covered}px)"
>
  {#if missingEdges.length > 0}
    {@const text = viewStrings.missingEdges(missingEdges)}
    <button
      type="button"
      class="trouble pill"
      title={text}
      onclick={() => session.go.setPanel("changes", "missing")}
      ><Icon name="edge" size={13} /><span class="truncate">{text}</span></button
    >
  {/if}
  {#each findings as finding (finding.kind)}
    <button
      type="button"
      class="{finding.kind} pill"
      title={finding.text}
      aria-pressed={"search" in finding ? finding.search === session.filterQuery : undefined}
      onclick={() => show(finding)}
      ><Icon name={ICONS[finding.kind]} size={13} /><span class="truncate">{finding.text}</span></button
    >
  {/each}
</div>
<!-- The hints have their own row, because the findings or the summary of a comparison can fill the first one. -->
<div
  class="strip"
  class:second={findings.length + missingEdges.length > 0 || session.changeMarks}
  style:max-inline-size="calc(100% - {covered}px)"
>
  {#if outside > 0}
    <button type="button" class="hint pill" onclick={() => map?.viewpoint.fit()}
      ><Icon name="fit" size={13} />{viewStrings.outside(outside)}</button
    >
  {/if}
  {#if gain >= GAIN_HINT}
    <button type="button" class="hint pill" onclick={() => map?.tidy()}
      ><Icon name="tidy" size={13} />{viewStrings.tidyHint}</button
    >
  {/if}
  <MetricsNotes {session} {nodesOnScreen} />
</div>

<style>
  .strip {
    position: absolute;
    inset-block-start: 6px;
    display: flex;
    gap: 8px;
    padding: 4px 16px;
    overflow-x: auto;
    scrollbar-width: none;
  }

  .second {
    inset-block-start: 40px;
  }

  button {
    flex: none;
    gap: 6px;
    padding: 4px 11px 4px 9px;
    background: var(--surface);
    box-shadow: 0 0 0 1px var(--line-strong);
  }

  span {
    max-inline-size: min(420px, 70vw);
  }

  button:hover,
  button[aria-pressed="true"] {
    box-shadow: 0 0 0 1.5px currentColor;
  }

  .silent {
    background: var(--warn-soft);
    color: var(--warn);
  }

  .trouble {
    background: var(--danger-soft);
    color: var(--danger);
  }

  .hint {
    color: var(--accent);
  }
</style>
