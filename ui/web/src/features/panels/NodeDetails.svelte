<script lang="ts">
  import type { Snippet } from "svelte";
  import { HOST } from "../../core/protocol/ids";
  import ChartRange from "../charts/ChartRange.svelte";
  import type { Chart } from "../charts/stored-metrics";
  import { hasStoredMetrics, HIDDEN_ROWS } from "../../core/model/collections";
  import { CONDITION_ROWS } from "../../core/model/condition";
  import { IMAGE_NAME, IMAGE_TAG } from "../../core/model/image";
  import { total } from "../../core/model/node-traffic";
  import type { MetadataTable, NodeDetail } from "../../core/protocol/node-details";
  import { MORE_PRIORITY } from "../../core/protocol/protocol";
  import type { Card, NodeCard } from "../../core/model/url";
  import type { Session } from "../../core/session/session";
  import { portsOf, serversOf } from "./connections";
  import ConnectionTable from "./ConnectionTable.svelte";
  import Environment from "./Environment.svelte";
  import MetricCard from "./MetricCard.svelte";
  import NodeTable from "./NodeTable.svelte";
  import PropertyTable from "./PropertyTable.svelte";
  import PropertyList from "./PropertyList.svelte";
  import Section from "../../core/kit/Section.svelte";
  import ShowMore from "../../core/kit/ShowMore.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    node: NodeDetail;
    nowMs: number;
    /** The node and the moment of these details. With a history, the user can ask for stored metrics. */
    charts?: { session: Session; card: NodeCard; moment: string } | undefined;
    /** The address of the values of environment variables, and why the page cannot use it. `epoch` changes with the login. */
    values?: { url: string; obstacle: string; epoch: number } | null;
    onopen: (card: Card) => void;
    /** Further sections, below the connections. */
    history?: Snippet;
  }
  let { node, nowMs, charts, values, onopen, history }: Props = $props();

  /** The first two metrics and these are shown until the user asks for more. Two rows leave room for the clients on the first screen. */
  const KEY_METRICS = [
    "request_errors_percent",
    "request_latency_seconds",
    "host_disk_usage_percent",
    "load1",
  ];
  const LIMITS = "limit_";
  /** The state line shows these rows, or only programs need them. */
  const OMITTED_ROWS = new Set([...CONDITION_ROWS, IMAGE_NAME, IMAGE_TAG, ...HIDDEN_ROWS]);

  let allMetrics = $state(false);
  let stored = $state.raw<((metricId: string) => Chart) | null>(null);
  let allInfo = $state(false);

  const metrics = $derived([...node.metrics].sort((a, b) => a.priority - b.priority));
  const keyMetrics = $derived(metrics.filter(({ id }, place) => place < 2 || KEY_METRICS.includes(id)));
  const metadata = $derived(
    node.metadata.filter(({ id }) => !OMITTED_ROWS.has(id)).sort((a, b) => a.priority - b.priority),
  );
  const first = $derived(metadata.filter((row) => row.priority < MORE_PRIORITY));
  const children = $derived(node.children.filter((group) => group.nodes.length > 0));
  /** On a host, people look for its containers first. */
  const isMain = ({ topologyId }: { topologyId: string }): boolean =>
    topologyId === "containers" && node.id.endsWith(HOST);
  const servers = $derived(serversOf(node));
  const ports = $derived(portsOf(node));
  const clients = $derived(ports.rows.flatMap((port) => port.clients));
  const tables = $derived(node.tables.filter((table) => table.rows.length > 0 || table.truncationCount > 0));
</script>

{#snippet closedTables(list: readonly MetadataTable[])}
  {#each list as table (table.id)}
    <Section title={table.label} count={table.rows.length} isCollapsible>
      {#if values && table.id === "docker_env_"}
        {#key values.epoch}<Environment {table} url={values.url} obstacle={values.obstacle} {nowMs} />{/key}
      {:else}
        <PropertyTable {table} {nowMs} />
      {/if}
    </Section>
  {/each}
{/snippet}

{#snippet childTables(groups: typeof children)}
  {#each groups as group (group.topologyId + group.label)}
    <Section title={group.label} count={group.nodes.length}>
      <NodeTable
        label={group.label}
        columns={group.columns}
        nodes={group.nodes}
        {nowMs}
        onopen={(id) => onopen({ topologyId: group.topologyId, id })}
      />
    </Section>
  {/each}
{/snippet}

{#if metrics.length > 0}
  <div class="metrics">
    {#each allMetrics ? metrics : keyMetrics as metric (metric.id)}<MetricCard
        {metric}
        chart={stored?.(metric.id)}
        isPast={Boolean(charts?.moment)}
        onopen={charts && (() => charts.session.go.openCharts(charts.card))}
      />{/each}
  </div>
  <div class="tools">
    <ShowMore hidden={metrics.length - keyMetrics.length} bind:open={allMetrics} />
    {#if charts?.session.hasPast && hasStoredMetrics(node)}<ChartRange
        session={charts.session}
        card={charts.card}
        moment={charts.moment}
        {nowMs}
        onchange={(chartOf) => (stored = chartOf)}
      />{/if}
  </div>
{/if}

{@render closedTables(tables.filter(({ id }) => id === LIMITS))}

{@render childTables(children.filter(isMain))}

{#if ports.rows.length > 0}
  <Section
    title={panelStrings.usedBy}
    count={clients.length + ports.more}
    summary={panelStrings.total(total(clients))}
    summaryHint={panelStrings.totalHint}
  >
    <ConnectionTable
      label={panelStrings.usedBy}
      groups={ports.rows.map((port) => ({ id: port.id, port, rows: port.clients }))}
      {onopen}
    />
    {#if ports.more > 0}<p class="footnote">{panelStrings.relationsMore(ports.more)}</p>{/if}
  </Section>
{/if}

{#if servers.rows.length > 0}
  <Section
    title={panelStrings.uses}
    count={servers.rows.length + servers.more}
    summary={panelStrings.total(total(servers.rows))}
    summaryHint={panelStrings.totalHint}
  >
    <ConnectionTable
      label={panelStrings.uses}
      groups={[{ id: "", port: null, rows: servers.rows }]}
      {onopen}
    />
    {#if servers.more > 0}<p class="footnote">{panelStrings.relationsMore(servers.more)}</p>{/if}
  </Section>
{/if}

{@render history?.()}

{@render childTables(children.filter((group) => !isMain(group)))}

{#if metadata.length > 0}
  <Section title={panelStrings.info}>
    <PropertyList rows={allInfo ? metadata : first} {nowMs} />
    <ShowMore hidden={metadata.length - first.length} bind:open={allInfo} />
  </Section>
{/if}

{@render closedTables(tables.filter(({ id }) => id !== LIMITS))}

<style>
  .metrics {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
    gap: 8px;
    padding: 12px 18px 0;
  }

  .tools {
    display: flex;
    align-items: baseline;
    justify-content: space-between;
    gap: 12px;
    padding-inline: 18px;
  }

  .tools > :global(.link) {
    flex: none;
  }
</style>
