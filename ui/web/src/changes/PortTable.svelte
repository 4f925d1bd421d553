<script lang="ts">
  import { saveFile } from "../control/logs/download";
  import { rfc3339 } from "../history/times";
  import type { Session } from "../session";
  import { fileName } from "../share/file-name";
  import { csvFile } from "../table/csv";
  import { tableStrings } from "../table/strings";
  import Icon from "../kit/Icon.svelte";
  import SortHead from "../kit/SortHead.svelte";
  import QueryResponse from "./QueryResponse.svelte";
  import { parsePorts, type OpenPort } from "./responses";
  import { Inquiry } from "./inquiry.svelte";
  import { QUERIES, queryUrl, type Period } from "./queries";
  import RowLink from "./RowLink.svelte";
  import Rows from "./Rows.svelte";
  import { DEFAULT_PORT_SORT, endKey, sortPorts } from "./rows";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    period: Period;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, period, nowMs }: Props = $props();

  const { columns } = changeStrings;
  const heads = (["port", "owner", "host", "reachable", "users", "lastUsed"] as const).map((id) => ({
    id,
    label: columns[id],
    numeric: false,
  }));

  /** Number of clients that a row names until the user opens their list. */
  const USERS_SHOWN = 3;

  const inquiry = new Inquiry(
    () => queryUrl(document.baseURI, "ports", period, { topology: session.state.view.topologyId }),
    () => QUERIES.ports.everyMs,
    parsePorts,
  );
  let sort = $state.raw(DEFAULT_PORT_SORT);
  const rows = $derived(sortPorts(inquiry.report?.rows ?? [], sort));
  const needless = $derived(rows.filter((row) => row.isNeedlesslyPublished).length);

  /** The addresses or networks at which clients reach a port. */
  function placesOf({ published, reachable, networks, addresses }: OpenPort): string {
    if (published.length > 0) return published.join(", ");
    return (reachable === "container-networks" && networks.length > 0 ? networks : addresses).join(", ");
  }

  function download(): void {
    const lines = rows.map((row) => [
      `${row.port}/${row.protocol}`,
      row.owner.label,
      row.owner.host,
      `${changeStrings.reaches[row.reachable]} ${placesOf(row)}`.trim(),
      usersOf(row, Infinity),
      row.users[0] ? rfc3339(row.users[0].lastSeenMs) : "",
    ]);
    saveFile(fileName("ports", "csv", nowMs), csvFile([heads.map(({ label }) => label), ...lines]));
  }

  function usersOf({ users, moreUsers }: OpenPort, max = USERS_SHOWN): string {
    const names = users.slice(0, max).map(({ client }) => client.label);
    const more = users.length - names.length + moreUsers;
    return names.join(", ") + (more > 0 ? ` ${changeStrings.moreUsers(more)}` : "");
  }
</script>

{#snippet head()}<SortHead {heads} {sort} onsort={(next) => (sort = next)} />{/snippet}

{#snippet warning(text: string)}
  <span class="needless pill caution" title={changeStrings.needlessHint(period)}
    ><Icon name="warn" size={13} />{text}</span
  >
{/snippet}

<QueryResponse
  {session}
  {inquiry}
  {period}
  summary={changeStrings.portsSummary(rows.length, period)}
  empty={changeStrings.portsEmpty}
  help={changeStrings.portsHelp}
>
  {#snippet tools()}
    {#if needless > 0}{@render warning(changeStrings.needlessCount(needless))}{/if}
    {#if rows.length > 0}
      <button type="button" class="button" onclick={download}>{tableStrings.csv}</button>
    {/if}
  {/snippet}
  <Rows
    label={changeStrings.tabs.ports}
    {head}
    {rows}
    keyOf={(row) => endKey(row.owner) + row.protocol + row.port}
  >
    {#snippet cells(row)}
      {@const { owner, program, nodes, users, moreUsers } = row}
      <th scope="row" class="tight"><b>{row.port}</b><span class="minor">/{row.protocol}</span></th>
      <td>
        <RowLink {session} {nodes} label={owner.label} />
        {#if program !== owner.name}<span class="minor">{program}</span>{/if}
      </td>
      <td class="minor">{owner.host}</td>
      <td class="line" data-title={columns.reachable}>
        <span title={changeStrings.reachHint}>{changeStrings.reaches[row.reachable]}</span>
        <span class="minor">{placesOf(row)}</span>
        {#if row.isNeedlesslyPublished}{@render warning(changeStrings.needless)}{/if}
      </td>
      <td>
        {#if users.length === 0}
          <span class="minor" data-title={columns.users}>{changeStrings.nobody(row.blindSpot)}</span>
        {:else}
          <details>
            <summary data-title={columns.users}>{usersOf(row)}</summary>
            <ul class="minor">
              {#each users as user, i (i)}<li>{changeStrings.user(user, nowMs)}</li>{/each}
              {#if moreUsers > 0}<li>{changeStrings.moreUsers(moreUsers)}</li>{/if}
            </ul>
          </details>
        {/if}
      </td>
      <td class="minor tight">{users[0] ? changeStrings.ago(users[0].lastSeenMs, nowMs) : ""}</td>
    {/snippet}
  </Rows>
</QueryResponse>

<style>
  .needless {
    align-items: baseline;
    padding-block: 1px;
    font-weight: 500;
    white-space: nowrap;
  }

  .needless :global(svg) {
    align-self: center;
  }

  summary {
    inline-size: fit-content;
    border-radius: 3px;
    cursor: pointer;
  }

  summary::marker {
    color: var(--off);
    font-size: 10px;
  }

  ul {
    margin: 2px 0 0;
    padding: 0 0 0 12px;
  }
</style>
