<script lang="ts">
  import { untrack } from "svelte";
  import { formatBytes } from "../model/format";
  import type { Session } from "../session";
  import Icon from "../kit/Icon.svelte";
  import QueryResponse from "./QueryResponse.svelte";
  import { parseUnused } from "./responses";
  import { Inquiry } from "./inquiry.svelte";
  import { isShorter } from "./notes";
  import { QUERIES, queryUrl, type Period } from "./queries";
  import RowLink from "./RowLink.svelte";
  import Rows from "./Rows.svelte";
  import { memoryOf, nodesOfUnused, splitUnused } from "./rows";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    period: Period;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, period, nowMs }: Props = $props();

  const { columns } = changeStrings;

  const inquiry = new Inquiry(
    () => queryUrl(document.baseURI, "unused", period, { topology: session.state.view.topologyId }),
    () => QUERIES.unused.everyMs,
    parseUnused,
  );
  const { report } = $derived(inquiry);
  const rows = $derived(report?.rows ?? []);
  const groups = $derived(splitUnused(rows));
  const largest = $derived(rows.reduce((most, { memoryBytes }) => Math.max(most, memoryBytes ?? 0), 1));
  const { onlyUnused } = $derived(session.state.view);

  /** The ids as one text, so that a response with the same nodes causes no new layout. `null` while the page waits for a response. */
  const ids = $derived(report && JSON.stringify(rows.flatMap((row) => nodesOfUnused(row).subject).sort()));
  $effect(() => {
    if (ids === null) return;
    const matches = new Map((JSON.parse(ids) as string[]).map((id) => [id, []]));
    untrack(() => session.setUnused({ query: `unused for ${period}`, matches, hidden: 0, incomplete: "" }));
  });

  const ago = (atMs: number | null): string =>
    atMs === null ? changeStrings.notSeen : changeStrings.ago(atMs, nowMs);
</script>

<QueryResponse
  {session}
  {inquiry}
  {period}
  summary={changeStrings.unusedSummary(rows.length, memoryOf(rows), period)}
  empty={report && isShorter(report, period)
    ? changeStrings.unusedTooEarly
    : changeStrings.unusedEmpty(period)}
  help={changeStrings.unusedHelp}
>
  {#snippet tools()}
    {#if rows.length > 0 || onlyUnused}
      <button
        type="button"
        class="button"
        aria-pressed={onlyUnused}
        onclick={() => session.go.setOnlyUnused(!onlyUnused)}
        ><Icon name="filter" size={13} />{changeStrings.onlyUnused}</button
      >
    {/if}
  {/snippet}
  {#each ["servers", "workers"] as const as group (group)}
    {#if groups[group].length > 0}
      <h3>
        {changeStrings.unusedGroups[group]}
        <span
          >{groups[group].length} · {formatBytes(memoryOf(groups[group]))} · {changeStrings.unusedGroupHints[
            group
          ]}</span
        >
      </h3>
      <Rows
        label={changeStrings.unusedGroups[group]}
        head={[
          columns.container,
          columns.memory,
          columns.image,
          columns.host,
          columns.lastIncoming,
          columns.lastOutgoing,
        ]}
        rows={groups[group]}
        keyOf={({ id }) => id}
      >
        {#snippet cells(row)}
          <th scope="row"><RowLink {session} nodes={nodesOfUnused(row)} label={row.name} /></th>
          <td class="tight memory">
            {#if row.memoryBytes !== null}
              <span class="bytes">{formatBytes(row.memoryBytes)}</span>
              <span class="bar" style:inline-size="{(80 * row.memoryBytes) / largest}px"></span>
            {/if}
          </td>
          <td class="minor image">{row.image}</td>
          <td class="minor host">{row.subject.host}</td>
          <td class="minor seen line" data-title={columns.lastIncoming}>{ago(row.lastUsedMs)}</td>
          <td class="minor seen line" data-title={columns.lastOutgoing}>{ago(row.lastOutgoingMs)}</td>
        {/snippet}
      </Rows>
    {/if}
  {/each}
</QueryResponse>

<style>
  h3 {
    margin: 10px 0 2px;
  }

  h3 span {
    margin-inline-start: 4px;
    color: var(--muted);
    font-size: 12px;
    font-weight: 400;
  }

  .bytes {
    display: inline-block;
    min-inline-size: 56px;
  }

  .bar {
    display: inline-block;
    block-size: 6px;
    margin-block-end: 1px;
    border-radius: 3px;
    background: var(--chosen-line);
  }

  /* Both tables have the same columns. */
  @container (width >= 760px) {
    th,
    .image {
      inline-size: 22%;
    }

    .memory {
      inline-size: 20%;
    }

    .host,
    .seen {
      inline-size: 12%;
    }
  }

  @container (width < 760px) {
    th {
      flex: 1 1 55%;
    }

    .memory {
      inline-size: 142px;
    }
  }
</style>
