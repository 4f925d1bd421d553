<!-- The resources view: a list of all hosts, or of the parts of one host or container. Only the rows on the screen exist. -->
<script lang="ts">
  import { tick, untrack } from "svelte";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import type { Session } from "../../core/session/session";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import MetricsNotes from "../../map/metrics/MetricsNotes.svelte";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { magnifiedOf } from "./boxes";
  import { Matches } from "./matches";
  import { FirstOrder } from "./order";
  import { Sources } from "./sources.svelte";
  import { resourceStrings as words } from "./strings";
  import { amountOf, nameOf } from "./texts";
  import { metricIdOf, resourceOf, sumOf, usageOf, type Usage } from "./usage";
  import UsageRow from "./UsageRow.svelte";

  interface Props {
    session: Session;
    theme: Theme;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, theme, covered, nowMs }: Props = $props();

  /** Heights of the rows of hosts, containers and processes. */
  const ROW_PX = [138, 104, 50];
  const TOPOLOGIES = { host: "hosts", container: "containers", process: "processes", outside: "hosts" };
  const RESOURCES = (["cpu", "memory"] as const).map((value) => ({ value, label: words.resources[value] }));

  let scroller = $state<HTMLElement>();
  let scrollTop = $state(0);
  let height = $state(0);
  let sortCount = $state(0);

  const resource = $derived(resourceOf(session.state.view.metricId));
  const onlyContainers = $derived(session.setting("boxes") !== "all");
  /** Empty, the id of a host, or this id, a slash and the id of one of its parts. */
  const inside = $derived(session.setting("inside"));
  const [, hostId = "", partId = ""] = $derived(/^([^/]*)\/?(.*)$/s.exec(inside) ?? []);
  const order = $derived.by(() => {
    void [resource, sortCount];
    return new FirstOrder();
  });
  const matches = $derived(session.found && new Matches(session.found, session.allNodes));
  const selected = $derived(session.card && "id" in session.card ? session.card.id : "");

  const sources: Sources = new Sources(
    untrack(() => session),
    () => hostsOnScreen.map(({ id }) => id),
  );
  const hosts = $derived([...(sources.hosts?.values() ?? [])].filter(({ pseudo }) => !pseudo));
  const totals = $derived(order.sorted(hosts.map((host) => usageOf(host, resource))));
  /** The host and the part of it that the view is zoomed into. */
  const path = $derived.by(() => {
    const total = totals.find(({ id }) => id === hostId);
    const host = total && withParts(total);
    return [host, host?.parts.find(({ id }) => id === partId)].filter((usage) => usage !== undefined);
  });
  const depth = $derived([hostId, partId].filter((id) => id !== "").length);
  const head = $derived(path[depth - 1]);
  const rows = $derived(foundFirst(depth === 0 ? totals : partsOf(head)));
  const scale = $derived(
    rows.reduce((most, row) => Math.max(most, (depth === 0 ? row.capacity : row.value) ?? 0), 0),
  );

  const rowPx = $derived(ROW_PX[depth] ?? 1);
  const headPx = $derived(ROW_PX[depth - 1] ?? 0);
  const first = $derived(Math.max(0, Math.floor((scrollTop - headPx) / rowPx) - 1));
  const visible = $derived(rows.slice(first, Math.ceil((scrollTop + height) / rowPx) + 1));
  const hostsOnScreen: NodeSummary[] = $derived(
    depth === 0 ? visible.map(({ node }) => node) : hosts.filter(({ id }) => id === hostId),
  );

  const summary = $derived.by(() => {
    const measured = totals.filter(({ value }) => value !== null);
    const capacity = sumOf(measured.map((host) => ({ value: host.capacity })));
    const count = words.hosts(totals.length);
    if (capacity === 0) return count;
    const counted = measured.length < totals.length ? words.of(String(measured.length), count) : count;
    return `${counted}: ${amountOf({ value: sumOf(measured), capacity }, resource)}`;
  });
  const emptiness = $derived.by(() => {
    if (sources.hosts === null) return sources.hasFailed ? words.hostsFailed : words.loading;
    if (depth > 0 && !head) return path[0] && !sources.details.has(hostId) ? words.loading : words.gone;
    if (rows.length > 0 || (head && partsOf(head).length === 0)) return "";
    return totals.length === 0 ? words.noHosts : words.nothingFound;
  });

  $effect(() => {
    void [inside, matches === null];
    scroller?.scrollTo(0, 0);
  });

  /** The stream notices a silent host sooner than the details do. */
  function withParts(total: Usage): Usage {
    const details = total.node.stale ? null : sources.details.get(total.id);
    return details ? order.withSortedParts(usageOf(details, resource)) : total;
  }

  function partsOf(usage: Usage | undefined): Usage[] {
    return usage ? magnifiedOf(usage, onlyContainers).parts : [];
  }

  function foundFirst(all: readonly Usage[]): readonly Usage[] {
    if (!matches) return all;
    const others = session.state.view.onlyFound ? [] : all.filter((row) => !matches.concerns(row));
    return [...all.filter((row) => matches.concerns(row)), ...others];
  }

  function absenceOf({ id, kind, node }: Usage): string {
    if (kind !== "host") return words.noProcesses;
    const details = sources.details.get(id);
    if (!details && !node.stale) return details === null ? words.partsFailed : words.loading;
    return session.isPast ? words.noPartsInPast : words.noParts;
  }

  function zoom(...ids: string[]): void {
    session.go.setSetting("inside", ids.join("/"), "push");
    // The button that had the focus is gone.
    scroller?.focus();
  }

  /** Zooms into `usage`, and scrolls to the first row of `wanted`. */
  async function zoomInto(usage: Usage, host: Usage, wanted: readonly Usage[] = []): Promise<void> {
    if (usage.id === host.id) zoom(host.id);
    else zoom(host.id, usage.id);
    await tick();
    const ids = new Set(wanted.map(({ id }) => id));
    const index = rows.findIndex(({ id }) => ids.has(id));
    if (index > 0) scroller?.scrollTo(0, headPx + index * rowPx);
  }
</script>

{#snippet row(usage: Usage, host: Usage, isHead: boolean)}
  <UsageRow
    {usage}
    {host}
    {isHead}
    {resource}
    {onlyContainers}
    {matches}
    {selected}
    {nowMs}
    scale={isHead ? (usage.capacity ?? usage.value ?? 0) : scale}
    absence={absenceOf(usage)}
    onopen={({ id, kind }) => session.go.open({ topologyId: TOPOLOGIES[kind], id }, true)}
    onzoom={(target, wanted) => void zoomInto(target, host, wanted)}
  />
{/snippet}

<section
  class="view"
  aria-label={words.label}
  style:padding-inline-end="{covered}px"
  style:--found={theme.palette.found}
>
  <div class="view-tools not-in-kiosk">
    <nav class="minor" aria-label={words.path}>
      {#if depth === 0}
        <span>{sources.hosts ? summary : ""}</span>
      {:else}
        <button type="button" class="link" onclick={() => zoom()}>{words.allHosts}</button>
        {#each path as step (step.id)}
          <span aria-hidden="true">›</span>
          {#if step === head}
            <b aria-current="location">{nameOf(step)}</b>
          {:else}
            <button type="button" class="link" onclick={() => zoom(step.id)}>{nameOf(step)}</button>
          {/if}
        {/each}
      {/if}
    </nav>
    <MetricsNotes {session} nodesOnScreen={() => hostsOnScreen} />
    <SegmentedControl
      label={words.resource}
      choices={RESOURCES}
      chosen={[resource]}
      onchoose={(value) =>
        session.go.setMetric(metricIdOf(value === "cpu" ? value : "memory", session.metrics))}
    />
    <button
      type="button"
      class="button"
      title={words.onlyContainersHint}
      aria-pressed={onlyContainers}
      onclick={() => session.go.setSetting("boxes", onlyContainers ? "all" : "")}
    >
      {words.onlyContainers}
    </button>
    <button type="button" class="button" title={words.sortHint} onclick={() => (sortCount += 1)}>
      {words.sort}
    </button>
  </div>
  <div
    class={["scroll", { stale: session.state.link.status === "lost" }]}
    tabindex="-1"
    bind:this={scroller}
    bind:clientHeight={height}
    onscroll={() => (scrollTop = scroller?.scrollTop ?? 0)}
  >
    {#if head && path[0]}
      {#key head.id}
        <div class="head" style:block-size="{headPx}px">{@render row(head, path[0], true)}</div>
      {/key}
    {/if}
    {#if emptiness !== ""}<p class="view-empty" role="status">{emptiness}</p>{/if}
    <div
      class="rows"
      style:block-size="{rows.length * rowPx}px"
      style:padding-block-start="{first * rowPx}px"
    >
      {#each visible as listed (listed.id)}
        {const usage = $derived(depth === 0 ? withParts(listed) : listed)}
        <div style:block-size="{rowPx}px">{@render row(usage, path[0] ?? usage, false)}</div>
      {/each}
    </div>
  </div>
  <ul class="legend minor">
    <li><i class="contained"></i>{words.inContainers}</li>
    <li><i class="outside"></i>{words.outside}</li>
    <li><i class="unused"></i>{words.unused}</li>
    <li title={words.excessReasons[resource]}><i class="shrunk"></i>{words.shrunk}</li>
    <li class="how">{words.how}</li>
  </ul>
</section>

<style>
  section {
    /* Marks boxes that add up to more than their parent. */
    --outside: color-mix(in srgb, var(--off) 50%, var(--surface));
    --stripes: repeating-linear-gradient(
      135deg,
      transparent 0 5px,
      color-mix(in srgb, var(--surface) 55%, transparent) 5px 8px
    );
  }

  .view-tools {
    flex-wrap: wrap;
  }

  nav {
    display: flex;
    flex: 1 1 260px;
    align-items: center;
    gap: 7px;
    min-inline-size: 0;
    font-variant-numeric: tabular-nums;
    line-height: 24px;
    white-space: nowrap;
  }

  nav b,
  nav .link {
    overflow: hidden;
    text-overflow: ellipsis;
  }

  nav b {
    color: var(--text);
  }

  .scroll {
    outline: none;
    overflow-anchor: none;
    overflow-x: hidden;
  }

  .stale {
    filter: grayscale(0.85);
  }

  .head,
  .rows {
    padding-inline: 16px;
  }

  .head {
    margin-block-end: 8px;
    border-block-end: 1px solid var(--line);
  }

  .legend {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 16px;
    padding: 7px 16px;
    border-block-start: 1px solid var(--line);
  }

  li {
    display: flex;
    align-items: center;
    gap: 6px;
  }

  i {
    inline-size: 18px;
    block-size: 10px;
    border-radius: 3px;
  }

  .how {
    margin-inline-start: auto;
  }

  @media (width < 1100px) {
    .how {
      display: none;
    }
  }

  .contained {
    background: var(--muted);
  }

  .outside {
    background: var(--outside);
  }

  .unused {
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line-strong);
  }

  .shrunk {
    background: var(--stripes), var(--off);
  }
</style>
