<!-- The honeycomb: one cell for each node of the topology, in groups, coloured by a metric or by the state. -->
<script lang="ts">
  import { offerCommands } from "../commands/offers.svelte";
  import { formatMetric } from "../model/format";
  import { groupOf, searchForGroup } from "../model/grouping";
  import { metricOf } from "../model/metrics";
  import type { NodeSummary } from "../model/protocol";
  import { alertOf, alertText, statusOf } from "../model/status";
  import { shortName } from "../model/short-name";
  import type { Session } from "../session";
  import { strings } from "../strings";
  import type { Theme } from "../theme.svelte";
  import EmptyState from "../views/EmptyState.svelte";
  import { viewStrings } from "../views/strings";
  import MetricsNotes from "../views/MetricsNotes.svelte";
  import CellGrid from "./CellGrid.svelte";
  import { arrange, MARGIN_PX, update, type Cell, type Comb } from "./comb";
  import Legend from "./Legend.svelte";
  import { looksOf, stateOf, type Look } from "./looks";
  import { TEXT_RADIUS_MIN, type Face } from "./painter";
  import { scaleOf, stepOf, type Scale } from "./scale";
  import { combStrings as words } from "./strings";

  interface Props {
    session: Session;
    theme: Theme;
    /** Whether a service hosts the page. */
    isHosted: boolean;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, theme, isHosted, covered, nowMs }: Props = $props();

  let width = $state(0);
  let height = $state(0);
  let tidyCount = $state(0);

  const { palette } = $derived(theme);
  const looks = $derived(looksOf(theme.name, palette));
  const { topologyId, grouping, metricId } = $derived(session.shown.view);
  /** A comparison also has the nodes that are gone. */
  const nodes = $derived(
    [...session.nodes.values()].filter(
      ({ id, pseudo }) => !pseudo && session.changeMarks?.nodes.get(id) !== "gone",
    ),
  );

  /** The last comb and the last scale. Each is replaced when the user changes what it depends on. */
  const places = $derived.by((): { comb?: Comb } => {
    void [topologyId, grouping, session.filterQuery, width, height, tidyCount];
    return {};
  });
  const colours = $derived.by((): { scale?: Scale } => {
    void [topologyId, metricId, tidyCount];
    return {};
  });

  const comb = $derived.by(() => {
    const members = nodes.map((node) => ({ id: node.id, label: node.label, group: groupOf(node, grouping) }));
    // The right margin has room for a scroll bar.
    const screen = { width: width - MARGIN_PX, height };
    return (places.comb = places.comb ? update(places.comb, members, screen) : arrange(members, screen));
  });
  /** `null` if no node has a value of the chosen metric. Then the colours show the state. */
  const metric = $derived.by(() => {
    const measured = nodes.map((node) => metricOf(node, metricId)).filter((one) => one !== undefined);
    if (!measured[0]) return null;
    const { id, label, format } = measured[0];
    const values = measured.map(({ value }) => value);
    return { id, label, format, scale: (colours.scale = scaleOf(values, format, colours.scale ?? null)) };
  });
  const groupCount = $derived(new Set(comb.cells.map(({ block }) => block.group)).size);

  function lookOf(node: NodeSummary): Look {
    if (!metric) return looks.states[stateOf(node)];
    const own = metricOf(node, metric.id);
    return (own && looks.steps[stepOf(metric.scale, own.value)]) ?? looks.noValue;
  }

  function valueOf(node: NodeSummary): string {
    const own = metricOf(node, metricId);
    return own ? formatMetric(own.format, own.value) : "";
  }

  function faceOf({ id, block }: Cell): Face | undefined {
    const node = session.nodes.get(id);
    const hasTexts = comb.radius >= TEXT_RADIUS_MIN;
    return (
      node && {
        look: lookOf(node),
        alert: alertOf(node),
        isPale: session.marked?.has(id) === false,
        name: hasTexts ? shortName(node.label, block.group) : "",
        value: hasTexts ? valueOf(node) : "",
      }
    );
  }

  function titleOf(group: string): string {
    return group || strings.ungrouped;
  }

  function describeCell({ id, block }: Cell): string[] {
    const node = session.nodes.get(id);
    if (!node) return [];
    const { subtitle } = statusOf(node, nowMs);
    return [
      node.label,
      metric ? `${metric.label}: ${valueOf(node) || words.noValue}` : words.states[stateOf(node)],
      alertText(node),
      block.group === node.labelMinor ? subtitle : [block.group, subtitle].filter(Boolean).join(" · "),
      session.reasons?.get(id)?.join(", ") ?? "",
    ].filter((line) => line !== "");
  }

  function describeGroup(group: string): string[] {
    const count = comb.cells.filter(({ block }) => block.group === group).length;
    const isAlone = session.filterQuery === searchForGroup(grouping, group);
    return [titleOf(group), strings.nodeCount(count), ...(group ? [strings.boxTip(group, isAlone)] : [])];
  }

  offerCommands(() => [
    {
      id: "honeycomb-tidy",
      title: words.tidy,
      group: viewStrings.modes.honeycomb,
      keys: ["a"],
      run: () => (tidyCount += 1),
    },
  ]);
</script>

<section class="view" aria-label={words.label}>
  <div class="view-tools not-on-screens minor" style:margin-inline-end="{covered}px">
    <p>
      {strings.nodeCount(nodes.length)}{groupCount > 1 ? ` · ${words.groupCount(groupCount)}` : ""}
    </p>
    <MetricsNotes
      {session}
      nodesOnScreen={() => nodes.filter(({ id }) => session.marked?.has(id) !== false)}
    />
    <label>
      {words.colourBy}
      <select
        class="field"
        value={metric?.id ?? ""}
        onchange={({ currentTarget }) => session.go.setMetric(currentTarget.value)}
      >
        <option value="">{words.state}</option>
        {#each session.metrics as { id, label } (id)}<option value={id}>{label}</option>{/each}
      </select>
    </label>
    <button type="button" class="button" title={words.tidyHint} onclick={() => (tidyCount += 1)}
      >{words.tidy}</button
    >
  </div>
  <!-- The cells are placed for the whole width, so that they do not move when the details open. -->
  <div
    class="cells"
    class:stale={session.state.link.status === "lost"}
    bind:offsetWidth={width}
    bind:offsetHeight={height}
    style:padding-inline-end="{covered}px"
  >
    {#if nodes.length > 0 && width > 0}
      <CellGrid
        {comb}
        {palette}
        {faceOf}
        {titleOf}
        {describeCell}
        {describeGroup}
        label={words.cells(session.title)}
        selected={session.selected}
        oncell={(id) => (id === null ? session.go.closeAll() : session.go.open({ topologyId, id }, true))}
        ongroup={(group) => group !== "" && session.go.toggleFilter(searchForGroup(grouping, group))}
      />
    {:else if session.shown.loaded && nodes.length === 0}
      <EmptyState {session} {isHosted} {covered} />
    {:else}
      <p class="view-empty" role="status">{words.loading}</p>
    {/if}
  </div>
  <Legend {nodes} {looks} {metric} />
</section>

<style>
  .view-tools {
    white-space: nowrap;
    overflow-x: auto;
    scrollbar-width: none;
  }

  .view-tools > p {
    flex: 1;
    font-variant-numeric: tabular-nums;
  }

  label {
    display: flex;
    align-items: center;
    gap: 8px;
  }

  .cells {
    position: relative;
    flex: 1;
    min-block-size: 0;
  }

  .stale :global(canvas) {
    filter: grayscale(0.85);
    opacity: 0.6;
  }
</style>
