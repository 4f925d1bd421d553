<script lang="ts">
  import type { Session } from "../../core/session/session";
  import QueryResponse from "./QueryResponse.svelte";
  import type { Inquiry } from "./inquiry.svelte";
  import MapThen from "./MapThen.svelte";
  import MarkIcon from "./MarkIcon.svelte";
  import type { Period } from "./queries";
  import RowLink from "./RowLink.svelte";
  import Rows from "./Rows.svelte";
  import { endKey, markOf, connectionKey } from "./rows";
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
  const rows = $derived(inquiry.report?.rows ?? []);
</script>

<QueryResponse
  {session}
  {inquiry}
  {period}
  summary={changeStrings.changesSummary(rows.length, period)}
  empty={changeStrings.changesEmpty(period)}
  help={changeStrings.changesHelp}
>
  <Rows
    label={changeStrings.tabs.changes}
    head={[
      columns.time,
      columns.change,
      columns.subject,
      columns.detail,
      columns.host,
      ...(session.hasPast ? [columns.past] : []),
    ]}
    {rows}
    keyOf={({ kind, subject, connection }) =>
      kind + (connection ? connectionKey(connection) : endKey(subject))}
  >
    {#snippet cells(change)}
      {const { atMs, kind, subject, connection, nodes } = $derived(change)}
      <td class="tight time"><Time {atMs} {nowMs} /></td>
      <td class="tight kind">
        <MarkIcon mark={markOf(change)} />{changeStrings.kinds[kind] ?? changeStrings.otherKind}
      </td>
      <th scope="row">
        <RowLink {session} {nodes} label={connection ? changeStrings.edge(connection) : subject.label} />
      </th>
      <td class="line detail">{changeStrings.detail(change)}</td>
      <td class="minor tight">{subject.host}</td>
      {#if session.hasPast}<MapThen {session} {atMs} {nowMs} />{/if}
    {/snippet}
  </Rows>
</QueryResponse>

<style>
  @container (width >= 760px) {
    .time {
      inline-size: 160px;
    }

    .kind {
      inline-size: 130px;
    }

    th {
      inline-size: 28%;
    }
  }

  /* A card begins with what has happened, and ends with when and where. */
  @container (width < 760px) {
    .kind,
    .detail {
      order: -1;
    }

    th {
      order: -1;
      flex: 1 1 55%;
    }
  }
</style>
