<script lang="ts">
  import type { Session } from "../session";
  import QueryResponse from "./QueryResponse.svelte";
  import type { MissingRelation } from "./responses";
  import type { Inquiry } from "./inquiry.svelte";
  import MapThen from "./MapThen.svelte";
  import MarkIcon from "./MarkIcon.svelte";
  import type { Period } from "./queries";
  import RowLink from "./RowLink.svelte";
  import Rows from "./Rows.svelte";
  import { relationKey } from "./rows";
  import { changeStrings } from "./strings";
  import Time from "./Time.svelte";

  interface Props {
    session: Session;
    inquiry: Inquiry<MissingRelation>;
    period: Period;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, inquiry, period, nowMs }: Props = $props();

  const { columns } = changeStrings;
  const rows = $derived(inquiry.report?.rows ?? []);

  function hostsOf({ client, server }: MissingRelation): string {
    return server.host === "" || server.host === client.host
      ? client.host
      : `${client.host} → ${server.host}`;
  }
</script>

<QueryResponse
  {session}
  {inquiry}
  {period}
  summary={changeStrings.missingSummary(rows.length)}
  empty={changeStrings.missingEmpty}
  help={changeStrings.missingHelp}
>
  <Rows
    label={changeStrings.tabs.missing}
    head={[
      columns.edge,
      columns.detail,
      columns.host,
      columns.usually,
      columns.lastSeen,
      ...(session.hasPast ? [columns.past] : []),
    ]}
    {rows}
    keyOf={relationKey}
  >
    {#snippet cells(row)}
      <th scope="row" class="line"
        ><MarkIcon mark="missing" /><RowLink
          {session}
          nodes={row.nodes}
          label={changeStrings.edge(row)}
        /></th
      >
      <td>{[changeStrings.port(row), ...row.programs].join(" · ")}</td>
      <td class="minor">{hostsOf(row)}</td>
      <td class="line" data-title={columns.usually}>{changeStrings.usually(row.hoursSeen, row.hours)}</td>
      <td class="tight" data-title={columns.lastSeen}><Time atMs={row.lastSeenMs} {nowMs} /></td>
      {#if session.hasPast}<MapThen {session} atMs={row.lastSeenMs} {nowMs} />{/if}
    {/snippet}
  </Rows>
</QueryResponse>
