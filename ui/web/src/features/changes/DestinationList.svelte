<script lang="ts">
  import type { Session } from "../../core/session/session";
  import QueryResponse from "./QueryResponse.svelte";
  import type { Inquiry } from "./inquiry.svelte";
  import MapThen from "./MapThen.svelte";
  import type { Period } from "./queries";
  import RowLink from "./RowLink.svelte";
  import Rows from "./Rows.svelte";
  import { byCaller, connectionKey } from "./rows";
  import { changeStrings } from "./strings";
  import Time from "./Time.svelte";

  interface Props {
    session: Session;
    inquiry: Inquiry;
    period: Period;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, inquiry, period, nowMs }: Props = $props();

  const { columns } = changeStrings;
  /** Only the first row of each client shows its name. */
  const rows = $derived(
    byCaller(inquiry.report?.rows ?? []).flatMap(({ ids, destinations }) =>
      destinations.map((destination, i) => ({ ...destination, ids, isFirst: i === 0 })),
    ),
  );
</script>

<QueryResponse
  {session}
  {inquiry}
  {period}
  summary={changeStrings.outsideSummary(rows.length, period)}
  empty={changeStrings.outsideEmpty(period)}
  help={changeStrings.outsideHelp}
>
  <Rows
    label={changeStrings.tabs.outside}
    head={[
      columns.caller,
      columns.destination,
      columns.address,
      columns.process,
      columns.firstSeen,
      ...(session.hasPast ? [columns.past] : []),
    ]}
    {rows}
    keyOf={({ connection }) => connectionKey(connection)}
  >
    {#snippet cells({ atMs, connection, nodes, ids, isFirst })}
      {const { client, server, address, program } = $derived(connection)}
      <th scope="row" class={{ line: isFirst, repeated: !isFirst }}>
        {#if isFirst}
          <RowLink {session} nodes={{ subject: ids, client: [], server: [] }} label={client.label} />
          <span class="minor">{client.host}</span>
        {:else}
          <span class="hidden-visually">{client.label}</span>
        {/if}
      </th>
      <td class="line"><RowLink {session} {nodes} label={changeStrings.destination(connection)} /></td>
      <td class="minor">{address === server.name ? "" : address}</td>
      <td>{program}</td>
      <td class="tight time"><Time {atMs} {nowMs} /></td>
      {#if session.hasPast}<MapThen {session} {atMs} {nowMs} />{/if}
    {/snippet}
  </Rows>
</QueryResponse>

<style>
  th :global(button) {
    color: var(--text);
    font-weight: 600;
  }

  @container (width < 760px) {
    .repeated {
      position: absolute;
    }

    .time {
      flex: 1 1 60%;
    }
  }
</style>
