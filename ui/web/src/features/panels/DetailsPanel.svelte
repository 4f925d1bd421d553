<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import ActionBar from "../control/ActionBar.svelte";
  import { jobs } from "../control/jobs.svelte";
  import type { Panes } from "../control/panes.svelte";
  import { formatMoment } from "../../core/times";
  import { strings } from "../../core/strings";
  import { stateOf } from "../../core/model/collections";
  import { replicasOf, targetOf } from "../../core/model/control";
  import type { EdgeEnd } from "../../core/protocol/edge-details";
  import { includes } from "../../core/net/login";
  import { statusOf } from "../../core/model/status";
  import { cardKey } from "../../core/model/url";
  import { environmentUrl } from "../../core/net/control";
  import NodeProblems from "../problems/NodeProblems.svelte";
  import { problemsOf } from "../problems/of-node";
  import { outlineOf } from "../../map/appearance/shapes";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";
  import Icon from "../../core/kit/Icon.svelte";
  import IconButton from "../../core/kit/IconButton.svelte";
  import NodeIcon from "../../map/appearance/NodeIcon.svelte";
  import Outdated from "../../core/kit/Outdated.svelte";
  import NodeDetails from "./NodeDetails.svelte";
  import EdgeDetails from "./EdgeDetails.svelte";
  import EdgeTitle from "./EdgeTitle.svelte";
  import { panelWidth } from "../../core/kit/panel-width";
  import RawDetails from "./RawDetails.svelte";
  import StateLine from "./StateLine.svelte";
  import { clientsOf } from "./connections";
  import { panelStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, account, panes, nowMs: presentMs }: Props = $props();

  const MARGIN_PX = 12;

  let pageWidth = $state(0);
  const width = $derived(panelWidth(pageWidth));

  const detail = $derived(session.state.detail);
  const cards = $derived(session.state.view.cards);
  const card = $derived(session.card);
  const nodeCard = $derived(card && "id" in card ? card : null);
  const edgeCard = $derived(card && "source" in card ? card : null);
  const moment = $derived(session.cardMoment);
  /** The time of the details. Ages are computed with it. */
  const nowMs = $derived(session.isPast ? Date.parse(moment) : presentMs);
  /** The last known state is from another moment, which can be a later one. So the past does not show it. */
  const isAbsent = $derived(session.isPast && detail.status === "gone");
  const node = $derived("node" in detail && !isAbsent ? detail.node : null);
  const edge = $derived("edge" in detail && !isAbsent ? detail.edge : null);
  /** The node's details or, until they are loaded, its summary from the map. */
  const summary = $derived(node ?? (nodeCard ? session.nodes.get(nodeCard.id) : undefined));
  /** What the buttons act on. Needs the details, because the summary of a process does not name its host. */
  const target = $derived(nodeCard && node && targetOf(nodeCard.topologyId, node));
  const replicas = $derived(nodeCard && node && replicasOf(nodeCard.topologyId, node));
  /** A workload of Kubernetes has both. */
  const targets = $derived([replicas, target].filter((it) => it !== null));
  const hasControls = $derived(!session.isPast && session.screen === "" && detail.status === "shown");
  /** The hosts of `scope launch --demo` do not exist, so they have only logs. */
  const { isDemo } = $derived(session);
  const values = $derived.by(() => {
    if (!target || isDemo) return null;
    let obstacle = "";
    if (session.isPast || detail.status === "gone") obstacle = panelStrings.values.past;
    else if (account.isHosted) obstacle = panelStrings.values.hosted;
    else if (!includes(account.status?.role ?? null, "logs")) obstacle = panelStrings.values.login;
    return { url: environmentUrl(document.baseURI, target), obstacle, epoch: account.epoch };
  });
  const status = $derived(summary && statusOf(summary, nowMs));
  /** The second line of the node, unless the state line already has its text. */
  const subtitle = $derived.by(() => {
    if (!summary) return "";
    const shown = [stateOf(summary), ...summary.parents.map(({ label }) => label)];
    return shown.some((text) => text !== "" && summary.labelMinor.startsWith(text)) ? "" : summary.labelMinor;
  });
  const ends = $derived(
    edgeCard && {
      source: edge?.source ?? endOf(edgeCard.source),
      target: edge?.target ?? endOf(edgeCard.target),
    },
  );
  const name = $derived(
    ends
      ? panelStrings.edgeName(ends.source.label, ends.target.label)
      : (summary?.label ?? ("node" in detail ? detail.node?.label : null) ?? nodeCard?.id ?? ""),
  );
  const elsewhere = $derived(
    card && card.topologyId !== session.state.view.topologyId ? session.find(card.topologyId) : undefined,
  );

  const charts = $derived(nodeCard ? { session, card: nodeCard, moment } : undefined);

  let isRaw = $state(false);
  /** On narrow screens the panel covers the whole page, unless logs or terminals are open at the bottom. */
  const isSheet = $derived(width === 0 && panes.list.length === 0);
  let wantsMap = $state(false);
  /** On narrow screens the user can reduce the panel to its title, to see the map with the choice of hops. */
  const isCollapsed = $derived(width === 0 && wantsMap);
  const collapseLabel = $derived(isCollapsed ? panelStrings.expand : panelStrings.collapse);

  function endOf(id: string): EdgeEnd {
    const known = session.nodes.get(id);
    return { id, label: known?.label ?? id, labelMinor: known?.labelMinor ?? "" };
  }
</script>

<svelte:window bind:innerWidth={pageWidth} />

{#if card}
  <aside
    class={["card", { sheet: isSheet, collapsed: isCollapsed }]}
    aria-label={panelStrings.detailsLabel(name)}
    style:inline-size={width === 0 ? null : `${width - MARGIN_PX}px`}
  >
    <header>
      <div class="title">
        {#if cards.length > 1}
          <IconButton icon="back" label={panelStrings.back} onclick={() => session.go.closeTop()} />
        {/if}
        {#if summary && status}
          <NodeIcon
            outline={outlineOf(summary.shape)}
            size={30}
            stack={status.stack}
            group={summary.stack}
            pseudo={summary.pseudo}
            runState={status.runState}
            stale={status.stale}
            node={session.nodes.get(summary.id) ?? summary}
          />
        {/if}
        {#if ends}
          <EdgeTitle {...ends} onopen={(id) => session.go.open({ topologyId: card.topologyId, id })} />
        {:else}
          <div class="names">
            <h2 class="truncate" title={summary?.label}>{name}</h2>
            {#if subtitle !== ""}<p class="minor truncate" title={subtitle}>{subtitle}</p>{/if}
          </div>
        {/if}
        {#if width === 0}
          <IconButton
            icon={isCollapsed ? "chevron" : "map"}
            label={collapseLabel}
            onclick={() => (wantsMap = !wantsMap)}
          />
        {/if}
        {#if nodeCard && detail.status === "shown"}
          {#if width > 0 && !node?.pseudo}
            <button type="button" class="button" onclick={() => session.go.openCharts(nodeCard)}>
              <Icon name="chart" size={14} />{panelStrings.charts}
            </button>
          {/if}
          <button
            type="button"
            class="button"
            title="{viewStrings.focusHint} (z)"
            onclick={() => session.go.focusOn(nodeCard)}
          >
            <Icon name="focus" size={14} />{viewStrings.focusOn}
          </button>
        {/if}
        <IconButton
          icon="json"
          label={panelStrings.json}
          class="json"
          aria-pressed={isRaw}
          onclick={() => (isRaw = !isRaw)}
        />
        <IconButton icon="close" label={strings.close} keys="esc" onclick={() => session.go.closeAll()} />
      </div>
      {#if summary}<StateLine node={summary} onopen={(next) => session.go.open(next)} />{/if}
      {#if elsewhere}
        <button type="button" class="elsewhere pill" onclick={() => session.go.showInTopology(card)}>
          <Icon name="map" size={13} />{panelStrings.showIn(elsewhere.name)}
        </button>
      {/if}
      {#if hasControls && !account.isHosted}
        {#each targets.filter(({ kind }) => !isDemo || kind === "container") as target (target.kind)}
          <ActionBar
            {target}
            {jobs}
            clients={node ? clientsOf(node) : []}
            epoch={account.epoch}
            isFull={panes.isFull}
            onopen={(pane) => panes.open(pane)}
          />
        {/each}
      {/if}
      {#if hasControls && targets[0]}
        {#await import("../settings/NodeSettings.svelte") then { default: NodeSettings }}
          {#key cardKey(card)}
            <NodeSettings
              writer={{ session, account }}
              target={targets[0]}
              isLost={status?.stale === "gone"}
            />
          {/key}
        {:catch}
          <Outdated />
        {/await}
      {/if}
    </header>
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolling region must be reachable by keyboard) -->
    <div
      id="details"
      class="body scroll"
      tabindex="0"
      role="region"
      aria-label={panelStrings.detailsLabel(name)}
    >
      {#if session.isPast}
        <p class="past" role="status">
          <Icon name="clock" size={13} />{(isAbsent ? panelStrings.absentAt : panelStrings.asAt)(
            formatMoment(nowMs, presentMs),
          )}
        </p>
      {:else if detail.status === "gone"}
        <p class="notice caution" role="status">
          {#if edgeCard}{edge ? panelStrings.edgeGone : panelStrings.edgeMissing}{:else}{node
              ? panelStrings.detailsGone
              : panelStrings.detailsMissing}{/if}
        </p>
      {/if}
      {#if status?.stale}
        <p class="notice caution">
          {panelStrings.stale[summary?.stale ? status.stale : "object"](status.age)}
          {#if summary?.stale?.state === "gone"}
            {panelStrings.lastSeen(formatMoment(summary.stale.sinceMs, presentMs))}
          {/if}
        </p>
      {/if}
      {#if isRaw}
        <RawDetails {card} {name} {moment} />
      {:else if node}
        {#key cardKey(card)}
          <NodeProblems problems={problemsOf(session.state.problems, card.topologyId, node)} {nowMs} />
          <NodeDetails {node} {nowMs} {charts} {values} onopen={(next) => session.go.open(next)}>
            {#snippet history()}
              {#if session.hasChanges && !session.isPast && !node.pseudo}
                {const host = $derived(target?.kind === "object" ? undefined : target?.host)}
                {#await import("../changes/RecentChanges.svelte") then { default: RecentChanges }}
                  <RecentChanges {session} topology={card.topologyId} id={node.id} {host} {nowMs} />
                {:catch}
                  <Outdated />
                {/await}
              {/if}
            {/snippet}
          </NodeDetails>
        {/key}
      {:else if edge}
        {#key cardKey(card)}
          <EdgeDetails {edge} {nowMs} onopen={(next) => session.go.open(next)} />
        {/key}
      {:else if detail.status === "loading"}
        <p class="note" role="status">{edgeCard ? panelStrings.edgeLoading : panelStrings.detailsLoading}</p>
      {/if}
    </div>
  </aside>
{/if}

<style>
  aside {
    position: absolute;
    inset-block: 12px;
    inset-inline-end: 12px;
    display: flex;
    flex-direction: column;
    inline-size: calc(100% - 24px);
    /* If the panel is short, the header scrolls too, so that all buttons can be reached. */
    overflow: hidden auto;
    animation: enter var(--quick) ease-out;
  }

  .sheet {
    position: fixed;
    z-index: 2;
    inset: 6px;
    inline-size: auto;
  }

  .collapsed {
    inset-block-end: auto;
  }

  .collapsed header {
    padding-block: 18px;
    border: 0;
  }

  .collapsed :global(:is(.body, .json)),
  .collapsed header > :global(:not(.title, :has(form))) {
    display: none;
  }

  @keyframes enter {
    from {
      opacity: 0;
      transform: translateX(12px);
    }
  }

  header {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    flex: none;
    gap: 6px;
    padding: 12px 12px 10px 18px;
    border-block-end: 1px solid var(--line);
  }

  .title {
    display: flex;
    align-items: center;
    gap: 10px;
  }

  .title > :global(.icon-button:first-child) {
    margin-inline-start: -8px;
  }

  .names {
    flex: 1;
    min-inline-size: 0;
  }

  h2 {
    font-size: 15px;
    line-height: 20px;
    letter-spacing: -0.005em;
  }

  .names p {
    line-height: 16px;
  }

  .elsewhere {
    justify-self: start;
    background: var(--accent-soft);
    color: var(--accent);
  }

  .body {
    min-block-size: 120px;
    padding-block-end: 16px;
    overscroll-behavior: contain;
  }

  .notice {
    margin: 12px 18px 0;
  }

  .past {
    display: flex;
    align-items: center;
    gap: 6px;
    margin: 12px 18px 0;
    color: var(--past);
    font-size: 12px;
    font-weight: 550;
  }

  .note {
    padding: 14px 18px;
    color: var(--muted);
  }
</style>
