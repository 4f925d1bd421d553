<!-- The bottom bar: the state of the connection and of the hosts, what the map hides, and the history. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import Icon from "../../core/kit/Icon.svelte";
  import Outdated from "../../core/kit/Outdated.svelte";
  import Popover from "../../core/kit/Popover.svelte";
  import { NO_PEERS } from "../../core/protocol/peer-counts";
  import { sourceProblems } from "../../core/protocol/sources";
  import type { Session } from "../../core/session/session";
  import { unwatchedStrings } from "../../features/unwatched/strings";
  import { unwatched } from "../../features/unwatched/watch.svelte";
  import SourceList from "./SourceList.svelte";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    session: Session;
    nowMs: number;
    /** The time strip. A screen has no bars, but needs the strip, which loads the maps of the past. */
    children: Snippet;
  }
  let { session, nowMs, children }: Props = $props();

  const { link, peer } = $derived(session.state);
  const isShown = $derived(session.screen === "");
  const probes = $derived(session.state.probes ?? []);
  const peerCounts = $derived(peer?.peerCounts ?? NO_PEERS);
  /** The state of the mesh is not recorded, so a past map counts its hosts. */
  const silent = $derived(
    session.isPast
      ? probes.filter(({ stale }) => stale && stale.state !== "unknown").length
      : peerCounts.suspect + peerCounts.gone,
  );
  /** Peers that only show the map, such as `scope open`, are not counted as hosts. */
  const hosts = $derived(
    silent > 0 ? viewStrings.hostsSilent(silent, probes.length) : viewStrings.hosts(probes.length),
  );
  const faults = $derived.by(() => {
    const sources = sourceProblems(probes).length;
    return [
      peer?.meshProblems ? viewStrings.meshProblems(peer.meshProblems) : "",
      sources > 0 ? viewStrings.problems(sources) : "",
    ].filter(Boolean);
  });
  const isWrong = $derived(silent > 0 || faults.length > 0);
  /** The time strip names a past moment. */
  const status = $derived.by(() => {
    if (session.isPast) return "";
    if (link.status === "live")
      return session.requests.socketsBlocked ? viewStrings.liveWithoutSockets : viewStrings.live;
    if (link.status === "connecting") return viewStrings.connecting;
    return viewStrings.retryIn(Math.max(0, Math.ceil((link.retryAtMs - nowMs) / 1000)));
  });
  const hidden = $derived(session.topology?.filteredCount ?? 0);

  const asksUnwatched = $derived(isShown && !session.isPast && link.status === "live");
  $effect(() => (asksUnwatched ? unwatched.start() : undefined));
</script>

<footer class={["minor", { past: session.isPast }]} style:display={isShown ? null : "none"}>
  {#if isShown}
    <div class="status">
      <p class={["state", link.status, { "hidden-visually": session.isPast }]} role="status">
        <span class="state-dot" aria-hidden="true"></span><span class="truncate">{status}</span>
      </p>
      {#if link.status === "lost"}
        <button type="button" class="pill caution" onclick={() => session.requests.retryNow()}>
          {viewStrings.retryNow}
        </button>
      {/if}
      {#if session.state.probes}
        <button
          type="button"
          id="peers-button"
          class={["bar-button", { warn: isWrong }]}
          aria-expanded={session.peersOpen}
          aria-controls={session.peersOpen ? "peers" : undefined}
          title="{viewStrings.peersHint} (p)"
          onclick={() => session.go.setPanel(session.peersOpen ? "" : "peers")}
        >
          {#if isWrong}<Icon name="warn" size={13} />{/if}
          <span class="truncate">
            {[hosts, ...faults, ...(peer?.openMesh ? [viewStrings.openMesh] : [])].join(" · ")}
          </span>
          <Icon name={session.peersOpen ? "chevron" : "up"} size={13} />
        </button>
      {/if}
      <span class="hidden-visually" role="status">{silent > 0 ? hosts : ""}</span>
      {#if session.mode === "map" && session.shown.loaded}
        <p class="counts truncate">
          {#if session.state.leftOut.size > 0}
            <span class="warn">{viewStrings.leftOut(session.state.leftOut.size)}</span>
          {/if}
          {#if hidden > 0}<span>{viewStrings.hiddenCount(hidden)}</span>{/if}
          {#if session.hiddenCount > 0}
            <span>{viewStrings.hiddenBySearch(session.hiddenCount)}</span>
          {/if}
        </p>
      {/if}
    </div>
  {/if}
  {@render children()}
</footer>

<Popover id="sources" label={viewStrings.sourcesTitle} bar="bottom" width={440}>
  <SourceList {probes} />
</Popover>
<Popover id="unwatched" label={unwatchedStrings.title} bar="bottom" width={480}>
  {#await import("../../features/unwatched/MachineList.svelte") then { default: MachineList }}
    <MachineList />
  {:catch}
    <Outdated />
  {/await}
</Popover>

<style>
  /* The height does not depend on the texts or the time, because the map would move if it changed. */
  footer {
    position: relative;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0 10px;
    padding-inline: 16px;
    background: var(--surface);
    border-block-start: 1px solid var(--line);
    font-variant-numeric: tabular-nums;
  }

  .past {
    background: var(--past-soft);
    border-color: color-mix(in srgb, var(--past) 45%, transparent);
  }

  .status,
  .state {
    display: flex;
    align-items: center;
    gap: 7px;
    min-inline-size: 0;
    white-space: nowrap;
  }

  .status {
    flex: 1;
    gap: 10px;
    block-size: 38px;
  }

  .live {
    color: var(--ok);
    font-weight: 550;
  }

  .lost,
  .warn {
    color: var(--warn);
    font-weight: 550;
  }

  .state-dot {
    background: currentColor;
  }

  .state {
    flex: none;
    max-inline-size: 70%;
  }

  .bar-button {
    flex-shrink: 1;
  }

  .counts {
    flex: 1;
  }

  .counts span + span::before {
    content: "·";
    margin-inline: 2px 6px;
  }

  @media (width < 760px) {
    footer {
      column-gap: 6px;
      padding-inline: 12px;
    }

    .status {
      gap: 2px;
    }

    /* A past time needs the whole row. */
    .past .status,
    .counts span:not(.warn) {
      display: none;
    }
  }
</style>
