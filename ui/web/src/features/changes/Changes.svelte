<script lang="ts">
  import { untrack } from "svelte";
  import type { Account } from "../account/account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import type { Session } from "../../core/session/session";
  import ChangesPanel from "./ChangesPanel.svelte";
  import { Inquiry } from "./inquiry.svelte";
  import { marksOf } from "./on-map";
  import { choiceOf, PERIOD_MS, QUERIES, queryUrl } from "./queries";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** Width in pixels that the details panel covers at the right. */
    covered: number;
    onclose: () => void;
  }
  let { session, account, panes, nowMs, covered, onclose }: Props = $props();

  // This component sends the query of the open tab, and marks its response on the map.
  const { topologyId } = $derived(session.state.view);
  const { tab, period } = $derived(choiceOf(session.state.view));

  const changes = new Inquiry(
    () => queryUrl(document.baseURI, tab, period, { topology: topologyId }),
    () => QUERIES[tab].everyMs,
  );

  $effect(() => {
    if (session.isPast) return undefined;
    // New metrics change the nodes, but not the graph. They must not cause new marks.
    void session.graph;
    const map = { topologyId, nodes: untrack(() => session.allNodes) };
    const sinceMs = (changes.report?.timeMs ?? 0) - PERIOD_MS[period];
    session.liveMarks = marksOf(changes.report?.rows ?? [], sinceMs, map);
    return () => {
      session.liveMarks = null;
    };
  });
</script>

<ChangesPanel {session} {account} {panes} {tab} {period} {changes} {nowMs} {covered} {onclose} />
