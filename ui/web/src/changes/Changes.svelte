<script lang="ts">
  import { untrack } from "svelte";
  import type { Session } from "../session";
  import Outdated from "../kit/Outdated.svelte";
  import { parseChanges, parseMissing } from "./responses";
  import { Inquiry } from "./inquiry.svelte";
  import { marksOf } from "./on-map";
  import { choiceOf, PERIOD_MS, QUERIES, queryUrl } from "./queries";

  interface Props {
    session: Session;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** Width in pixels that the details panel covers at the right. */
    covered: number;
    onclose: () => void;
  }
  let { session, nowMs, covered, onclose }: Props = $props();

  // This component sends the queries whose responses are on the map. It exists also while the panel is closed.
  const { topologyId } = $derived(session.state.view);
  const { tab, period } = $derived(choiceOf(session.state.view));

  /** Nobody looks for a missing edge. So this is the only query that the page asks while the panel is closed. */
  const missing = new Inquiry(
    () =>
      !session.isPast || session.changesOpen
        ? queryUrl(document.baseURI, "missing", "7d", { topology: topologyId })
        : "",
    () => QUERIES.missing.everyMs,
    parseMissing,
  );
  const changes = new Inquiry(
    () =>
      session.changesOpen && (tab === "changes" || tab === "outside")
        ? queryUrl(document.baseURI, tab, period, { topology: topologyId })
        : "",
    () => QUERIES[tab].everyMs,
    parseChanges,
  );

  $effect(() => {
    if (session.isPast) return undefined;
    // New metrics change the nodes, but not the graph. They must not cause new marks.
    void session.graph;
    const map = { topologyId, nodes: untrack(() => session.allNodes) };
    const sinceMs = (changes.report?.timeMs ?? 0) - PERIOD_MS[period];
    const rows = missing.report?.rows ?? [];
    session.liveMarks = marksOf(changes.report?.rows ?? [], rows, sinceMs, map);
    session.missingEdges = rows.map(({ client, server }) => `${client.label} → ${server.label}`);
    return () => {
      session.liveMarks = null;
      session.missingEdges = [];
    };
  });
</script>

{#if session.changesOpen}
  {#await import("./ChangesPanel.svelte") then { default: ChangesPanel }}
    <ChangesPanel {session} {tab} {period} {changes} {missing} {nowMs} {covered} {onclose} />
  {:catch}
    <Outdated />
  {/await}
{/if}
