<script lang="ts">
  import { viewStrings } from "./strings";
  import { NO_PEERS } from "../model/peer-counts";
  import { groupProblems, sourceProblems } from "../model/sources";
  import type { Session } from "../session";
  import { unwatchedStrings } from "../unwatched/strings";
  import UnwatchedPopover from "../unwatched/UnwatchedPopover.svelte";
  import { unwatched } from "../unwatched/watch.svelte";
  import Icon from "../kit/Icon.svelte";
  import SourceList from "./SourceList.svelte";

  interface Props {
    session: Session;
    nowMs: number;
  }
  let { session, nowMs }: Props = $props();

  /** Maximum number of problems shown in the footer. The list of sources shows all. */
  const SHOWN_MAX = 2;

  let areSourcesOpen = $state(false);
  const link = $derived(session.state.link);
  const probes = $derived(session.state.probes ?? []);
  const problems = $derived(sourceProblems(probes));
  const peer = $derived(session.state.peer);
  const peerCounts = $derived(peer?.peerCounts ?? NO_PEERS);
  /** Number of hosts on the map. Peers that only show the map, such as `scope open`, are not counted. */
  const hosts = $derived(probes.length);
  /** The state of the mesh is not recorded, so a past map counts its hosts. */
  const silent = $derived(
    session.isPast
      ? probes.filter(({ stale }) => stale && stale.state !== "unknown").length
      : peerCounts.suspect + peerCounts.gone,
  );
  /** The time strip says whether the page is live or shows the past. Then the footer only reports problems. */
  const isInStrip = $derived(
    session.isPast || (session.past && link.status === "live" && !session.requests.socketsBlocked),
  );
  const status = $derived.by(() => {
    if (isInStrip) return "";
    if (link.status === "live")
      return session.requests.socketsBlocked ? viewStrings.liveWithoutSockets : viewStrings.live;
    if (link.status === "connecting") return viewStrings.connecting;
    return viewStrings.retryIn(Math.max(0, Math.ceil((link.retryAtMs - nowMs) / 1000)));
  });
</script>

<footer class="minor">
  <span class="link {link.status}" class:hidden-visually={isInStrip} role="status"
    ><span class="state-dot" aria-hidden="true"></span>{status}</span
  >
  {#if link.status === "lost"}
    <button type="button" class="retry" onclick={() => session.requests.retryNow()}
      >{viewStrings.retryNow}</button
    >
  {/if}
  {#if session.state.probes}
    <button
      type="button"
      id="peers-button"
      class="sources"
      aria-expanded={session.peersOpen}
      aria-controls={session.peersOpen ? "peers" : undefined}
      title="{viewStrings.peersHint} (p)"
      onclick={() => session.go.setPanel(session.peersOpen ? "" : "peers")}
    >
      {#if silent > 0}
        <span class="silent"><Icon name="warn" size={13} />{viewStrings.hostsSilent(silent, hosts)}</span>
      {:else}
        {viewStrings.hosts(hosts)}
      {/if}
      {#if peer && peer.meshProblems > 0}<span class="limited"
          >· {viewStrings.meshProblems(peer.meshProblems)}</span
        >{/if}
      {#if peer?.openMesh}<span>· {viewStrings.openMesh}</span>{/if}
      <Icon name="chevron" size={12} />
    </button>
  {/if}
  <span class="hidden-visually" role="status">{silent > 0 ? viewStrings.hostsSilent(silent, hosts) : ""}</span
  >
  {#if unwatched.count > 0 && !session.isPast}
    <button
      type="button"
      class="sources"
      popovertarget="unwatched"
      title={unwatchedStrings.sentence(unwatched.count)}
    >
      {unwatchedStrings.short(unwatched.count)}
      <Icon name="chevron" size={12} />
    </button>
  {/if}
  {#if probes.length > 0}
    <button type="button" class="sources" popovertarget="sources">
      {problems.length === 0 ? viewStrings.sourcesOk : viewStrings.problems(problems.length)}
      <Icon name="chevron" size={12} />
    </button>
  {/if}
  <span class="problems" class:none={problems.length === 0}>
    {#each groupProblems(problems).slice(0, SHOWN_MAX) as { source, hosts } (`${source.name} ${source.state} ${source.reason}`)}
      {@const reason = viewStrings.sourceProblem(
        source.name,
        viewStrings.sourceStates[source.state],
        source.reason,
      )}
      <span class="problem" title="{reason} ({viewStrings.list(hosts)})"
        ><Icon name="warn" size={13} /><span class="truncate">{reason}</span></span
      >
    {/each}
  </span>
  {#if peer}
    <span class="peer truncate"
      >{viewStrings.servedBy} <b>{peer.hostname}</b> {viewStrings.version(peer.version)}</span
    >
  {/if}
</footer>

{#if !session.isPast}<UnwatchedPopover {session} />{/if}

<div
  id="sources"
  popover="auto"
  aria-label={viewStrings.sourcesTitle}
  ontoggle={({ newState }) => (areSourcesOpen = newState === "open")}
>
  {#if areSourcesOpen}
    <SourceList {probes} />
  {/if}
</div>

<style>
  footer {
    display: flex;
    align-items: center;
    gap: 0 14px;
    min-inline-size: 0;
    min-block-size: 32px;
    padding-inline: 16px;
    overflow: auto hidden;
    scrollbar-width: none;
    background: var(--surface);
    border-block-start: 1px solid var(--line);
    white-space: nowrap;
  }

  .link {
    display: inline-flex;
    align-items: center;
    gap: 7px;
    font-variant-numeric: tabular-nums;
  }

  .link:hover {
    text-decoration: none;
  }

  .link.live .state-dot {
    background: var(--ok);
  }

  .link.live {
    color: var(--ok);
  }

  .link.connecting {
    color: var(--muted);
  }

  .link.lost {
    color: var(--warn);
    font-weight: 550;
  }

  .link.lost .state-dot {
    background: var(--warn);
  }

  .retry {
    padding: 2px 8px;
    border-radius: 4px;
    background: var(--warn-soft);
    color: var(--warn);
  }

  .sources {
    display: inline-flex;
    align-items: center;
    gap: 4px;
    block-size: 24px;
    padding-inline: 6px;
    border-radius: 4px;
    transition: background var(--quick);
  }

  .sources:hover {
    background: var(--hover);
    color: var(--text);
  }

  .silent,
  .limited {
    color: var(--warn);
  }

  .silent {
    display: inline-flex;
    align-items: center;
    gap: 5px;
    font-weight: 550;
  }

  .problems {
    display: flex;
    flex: 1;
    gap: 12px;
    min-inline-size: 0;
    overflow: hidden;
  }

  .problem {
    display: inline-flex;
    align-items: center;
    gap: 5px;
    min-inline-size: 0;
    color: var(--warn);
  }

  @media (width < 760px) {
    footer {
      flex-wrap: wrap;
      padding: 4px 10px;
    }

    .problems {
      order: 1;
      flex-basis: 100%;
      flex-direction: column;
      gap: 0;
    }

    .none {
      display: none;
    }

    .peer {
      margin-inline-start: auto;
    }
  }

  .peer b {
    color: var(--text);
    font-weight: 550;
  }

  #sources {
    inset: auto auto 40px 16px;
    inline-size: min(440px, calc(100vw - 32px));
    max-block-size: 60vh;
  }
</style>
