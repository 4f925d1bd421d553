<!-- Says which metrics are old or missing. In a large cluster, also asks for the metrics of the hosts on the screen. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { sentence } from "../../core/format";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import { HOSTS_MAX, largestHosts, parseSummaries, type Summaries } from "./screen";
  import { get, pathUrl, poll } from "../../core/net/api";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    session: Session;
    nodesOnScreen: () => Iterable<NodeSummary>;
  }
  let { session, nodesOnScreen }: Props = $props();

  /** The peer forgets the hosts on the screen after five seconds. */
  const SCREEN_INTERVAL_MS = 2000;

  let summaries = $state.raw<Summaries>();
  const isLarge = $derived(!session.isPast && (session.state.probes?.length ?? 0) > HOSTS_MAX);
  const incomplete = $derived(session.state.search.result?.incomplete);

  $effect(() => (isLarge ? untrack(() => poll(SCREEN_INTERVAL_MS, reportScreen)) : undefined));

  async function reportScreen(signal: AbortSignal): Promise<void> {
    const hosts = await session.jobs.run(largestHosts(nodesOnScreen()));
    const query = new URLSearchParams({ hosts: hosts.join() }).toString();
    const response = await get(pathUrl(document.baseURI, `api/screen?${query}`), signal);
    summaries = response.type === "ok" ? parseSummaries(response.body) : undefined;
  }
</script>

{#if incomplete}
  <p class="pill caution" role="status">{sentence(incomplete)}</p>
{/if}
{#if isLarge && summaries?.hosts}
  <p class="pill minor" title={viewStrings.summariesHelp}>
    {viewStrings.summaries(summaries.hosts, summaries.ageSeconds)}
  </p>
{/if}

<style>
  p {
    flex: none;
  }

  .minor {
    background: var(--surface);
  }
</style>
