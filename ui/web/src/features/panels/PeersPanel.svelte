<script lang="ts">
  import { onMount } from "svelte";
  import { strings } from "../../core/strings";
  import { formatAge, formatBytes, formatNumber } from "../../core/format";
  import { shortId, versionOf, type MeshPeer } from "../../core/protocol/mesh";
  import { groupProblems, sourceProblems } from "../../core/protocol/sources";
  import type { Session } from "../../core/session/session";
  import { unwatchedStrings } from "../unwatched/strings";
  import { unwatched } from "../unwatched/watch.svelte";
  import { viewStrings } from "../../core/view-strings";
  import Icon from "../../core/kit/Icon.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import IconButton from "../../core/kit/IconButton.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    session: Session;
    /** Whether a service hosts the page. A service does not list its own peer. */
    isHosted: boolean;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** Width in pixels that the details panel covers at the right. */
    covered: number;
    onclose: () => void;
  }
  let { session, isHosted, nowMs, covered, onclose }: Props = $props();

  const OPENER = "peers-button";
  /** Maximum number of failing sources. The list of sources has all. */
  const FAILING_MAX = 2;

  let heading = $state<HTMLElement>();
  const mesh = $derived(session.state.mesh);
  const failing = $derived(groupProblems(sourceProblems(session.state.probes ?? [])));
  const { peersColumns: heads } = panelStrings;

  // Moves the focus into the panel if the user opened it with its button, but not if the URL of the page opened it.
  onMount(() => {
    if (document.activeElement?.id === OPENER) heading?.focus();
  });

  function address(peer: MeshPeer): string {
    return peer.link?.address ?? peer.addresses[0] ?? "";
  }

  function way(peer: MeshPeer): string {
    if (peer.isSelf) return panelStrings.thisPeer;
    if (!peer.link) return peer.liveness === "live" ? panelStrings.relayed : "";
    return peer.link.incoming ? panelStrings.incoming : panelStrings.outgoing;
  }

  function rtt(peer: MeshPeer): string {
    return peer.link?.rttMs === null || !peer.link ? "" : `${formatNumber(peer.link.rttMs)} ms`;
  }
</script>

<section class="dock" id="peers" aria-label={panelStrings.peersLabel} style:padding-inline-end="{covered}px">
  <header>
    <h2 bind:this={heading} tabindex="-1">{panelStrings.peersTitle}</h2>
    {#if mesh && mesh.listen.length > 0}<p class="minor truncate">
        {panelStrings.peersListen(mesh.listen.join(", "))}
      </p>{/if}
    {#if session.state.probes?.length}
      <button type="button" class="button" popovertarget="sources">{viewStrings.sourcesTitle}</button>
    {/if}
    <IconButton icon="close" label={strings.close} keys="esc" onclick={onclose} />
  </header>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolling region must be reachable by keyboard) -->
  <div class="body scroll" tabindex="0" role="region" aria-label={panelStrings.peersTitle}>
    {#if !mesh}
      <p class="minor" role="status">{panelStrings.peersLoading}</p>
    {:else}
      {#each mesh.problems as problem, i (i)}
        <p class="notice caution"><Icon name="warn" size={14} /><span><Prose text={problem} /></span></p>
      {/each}
      {#each failing.slice(0, FAILING_MAX) as { source, hosts }, i (i)}
        {const text = $derived(
          viewStrings.sourceProblem(source.name, viewStrings.sourceStates[source.state], source.reason),
        )}
        <p class="notice caution">
          <Icon name="warn" size={14} /><span class="truncate">
            <Prose {text} /> ({viewStrings.list(hosts)})
          </span>
        </p>
      {/each}
      {#if mesh.open}<p class="minor"><Prose text={panelStrings.peersOpen} /></p>{/if}
      {#if !session.isPast && session.screen === ""}
        <p class="minor">
          {#if unwatched.response.total > 0}{unwatchedStrings.sentence(unwatched.count)}{/if}
          <button type="button" class="link" popovertarget="unwatched">{unwatchedStrings.title}</button>
        </p>
      {/if}
      {#if mesh.peers.length === 0}
        <p class="minor">{isHosted ? panelStrings.peersNoHost : panelStrings.peersNone}</p>
      {:else}
        <table class="data-table">
          <thead>
            <tr>
              <th scope="col">{heads.host}</th>
              <th scope="col">{heads.state}</th>
              <th scope="col">{heads.address}</th>
              <th scope="col">{heads.version}</th>
              <th scope="col" class="numeric">{heads.lag}</th>
              <th scope="col" class="numeric">{heads.rtt}</th>
              <th scope="col" class="numeric">{heads.bytesIn}</th>
              <th scope="col" class="numeric">{heads.bytesOut}</th>
            </tr>
          </thead>
          <tbody>
            {#each mesh.peers as peer (peer.id)}
              <tr class={peer.liveness} data-peer={peer.host}>
                <th scope="row" title={peer.id}>
                  {#if peer.host !== ""}
                    <button
                      type="button"
                      class="link"
                      onclick={() => session.go.open({ topologyId: "hosts", id: `${peer.id};<host>` }, true)}
                    >
                      {peer.host}
                    </button>
                  {/if}
                  <span class="minor">{shortId(peer.id)}</span>
                </th>
                <td>
                  <span class="mark" aria-hidden="true"></span>{panelStrings.liveness[peer.liveness]}
                  {#if peer.liveness !== "live"}<span class="minor">
                      {panelStrings.lastContact(formatAge(nowMs - peer.heardAtMs))}
                    </span>{/if}
                </td>
                <td title={peer.addresses.join(", ")}>
                  {address(peer)} <span class="minor">{way(peer)}</span>
                </td>
                <td>{versionOf(peer.agent)}</td>
                <td class="numeric">
                  {peer.lag === 0 ? panelStrings.upToDate : panelStrings.behind(peer.lag)}
                </td>
                <td class="numeric">{rtt(peer)}</td>
                <td class="numeric">{peer.link ? formatBytes(peer.link.bytesIn) : ""}</td>
                <td class="numeric">{peer.link ? formatBytes(peer.link.bytesOut) : ""}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      {/if}
      {#if mesh.names.length > 0}
        <h3>{panelStrings.discovery}</h3>
        <dl class="terms">
          {#each mesh.names as { name, state, addresses }, i (i)}
            <dt>{name}</dt>
            <dd>{state}{addresses.length > 0 ? `: ${addresses.join(", ")}` : ""}</dd>
          {/each}
        </dl>
      {/if}
    {/if}
  </div>
</section>

<style>
  section {
    min-block-size: 0;
    max-block-size: min(45vh, 420px);
  }

  header {
    display: flex;
    align-items: center;
    gap: 12px;
    padding: 8px 10px 8px 18px;
    border-block-end: 1px solid var(--line);
  }

  h2 {
    font-size: 14px;
  }

  h2:focus-visible {
    outline-offset: 4px;
  }

  header > :global(button:first-of-type) {
    margin-inline-start: auto;
  }

  .body {
    padding: 10px 18px 14px;
    overscroll-behavior: contain;
    flex-basis: auto;
  }

  .body > p {
    margin: 0 0 10px;
    font-size: 12px;
  }

  .notice {
    padding-block: 6px;
  }

  .mark {
    display: inline-block;
    inline-size: 9px;
    block-size: 9px;
    margin-inline-end: 6px;
    border: 1.5px solid var(--warn);
    border-radius: 50%;
  }

  .live .mark {
    border-color: var(--ok);
    background: var(--ok);
  }

  /* The mark is half full for suspect peers and empty for gone ones. So users can distinguish them without colour. */
  .suspect .mark {
    background: linear-gradient(90deg, var(--warn) 50%, transparent 50%);
  }

  .suspect td:nth-child(2),
  .gone td:nth-child(2) {
    color: var(--warn);
  }

  h3 {
    margin: 14px 0 4px;
    font-size: 12px;
    font-weight: 550;
  }

  dd {
    color: var(--muted);
    overflow-wrap: anywhere;
  }
</style>
