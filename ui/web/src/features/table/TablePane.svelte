<script lang="ts">
  import { onMount, untrack } from "svelte";
  import { saveFile } from "../../core/browser/download";
  import Links from "../../core/links/Links.svelte";
  import { parseLinks } from "../../core/links/urls";
  import { nodeTraffic } from "../../core/model/node-traffic";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import { NAME, sortRows } from "./sort";
  import { alertOf, staleOf, statusOf } from "../../core/model/status";
  import { outlineOf } from "../../map/appearance/shapes";
  import type { Session } from "../../core/session/session";
  import { fileName } from "../../core/browser/file-name";
  import { strings } from "../../core/strings";
  import { viewStrings } from "../../core/view-strings";
  import NodeIcon from "../../map/appearance/NodeIcon.svelte";
  import Icon from "../../core/kit/Icon.svelte";
  import SortHead from "./SortHead.svelte";
  import { SteadyRows } from "./steady-rows.svelte";
  import ColumnMenu from "./ColumnMenu.svelte";
  import { columnsOf, elapsedSince, nodeRows, textOf, type Column, type Context } from "./columns";
  import { csvFile } from "./csv";
  import { formatOrder, needsAttention, orderOf, sorted } from "./order";
  import { tableStrings } from "./strings";

  interface Props {
    session: Session;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, covered, nowMs }: Props = $props();

  const ROW_PX = 32;
  /** Rows above and below the visible ones, so that fast scrolling shows no gaps. */
  const SPARE_ROWS = 10;
  const WIDTH_PX = { name: 190, hostName: 105, number: 92, bar: 90, text: 150, wide: 240 };

  let scroller = $state<HTMLElement>();
  let grid = $state<HTMLElement>();
  let scrollTop = $state(0);
  let height = $state(0);
  let width = $state(0);
  /** Id of the row that the keyboard has chosen. */
  let active = $state("");

  const table = $derived(session.state.view.table);
  const isOfHosts = $derived(session.shown.view.topologyId === "hosts");
  /** On a phone, all three bars of a host must fit beside its name. */
  const nameWidth = $derived(isOfHosts && width < 500 ? WIDTH_PX.hostName : WIDTH_PX.name);
  const listed = $derived([...session.nodes.values()].filter(({ pseudo }) => !(pseudo && isOfHosts)));
  const available = $derived(columnsOf(listed, session.edgeStats.size > 0));
  const columns = $derived(
    table.columns.length > 0 ? available.filter(({ id }) => table.columns.includes(id)) : fitting(available),
  );
  const minWidth = $derived(nameWidth + columns.reduce((sum, column) => sum + widthOf(column), 0));
  const heads = $derived([{ id: NAME, label: strings.name, numeric: false }, ...columns]);
  const order = $derived(orderOf(table.sort, available));
  const trafficOf = $derived(nodeTraffic(session.graph, session.edgeStats));
  const context = $derived<Context>({
    graph: session.graph,
    trafficOf,
    elapsedMs: (receivedMs) => elapsedSince(receivedMs, nowMs, session.shown),
  });

  /** Until the user chooses an order, these rows are above the others. Both parts are sorted as the header says. */
  const isPinned = (node?: NodeSummary): boolean =>
    table.sort === "" && node !== undefined && needsAttention(node, available);
  const steady = new SteadyRows();
  const rows = $derived.by(() => {
    const { found } = session;
    const matching = found ? listed.filter(({ id }) => found.has(id)) : listed;
    // The order changes with the nodes and their traffic, but not each second with the clock.
    void trafficOf;
    const now = untrack(() => context);
    const { topologyId, query } = session.state.view;
    const asked = [topologyId, query].join("\u0000");
    const inOrder = sorted(matching, order, available, now);
    return steady.apply(
      sortRows(inOrder, (node) => Number(isPinned(node)), true),
      ({ id }) => id,
      order,
      asked,
    );
  });
  const first = $derived(Math.max(0, Math.floor(scrollTop / ROW_PX) - SPARE_ROWS));
  const last = $derived(Math.min(rows.length, Math.ceil((scrollTop + height) / ROW_PX) + SPARE_ROWS));
  const visible = $derived(rows.slice(first, last));
  /** Place of the active row among the visible ones. Negative if it is not visible. */
  const activeRow = $derived(visible.findIndex(({ id }) => id === active));

  onMount(() => {
    if (session.selected !== null) choose(rows.findIndex(({ id }) => id === session.selected));
  });

  function widthOf({ numeric, isWide, shareOf }: Column): number {
    if (shareOf) return WIDTH_PX.bar;
    return numeric ? WIDTH_PX.number : isWide ? WIDTH_PX.wide : WIDTH_PX.text;
  }

  /** Columns with text share the free space with the names, so that numbers are not far from the name. */
  function stretchedWidthOf(column: Column): number {
    const texts = columns.filter(({ numeric }) => !numeric).length;
    return widthOf(column) + (column.numeric ? 0 : Math.max(0, width - minWidth) / (texts + 1));
  }

  /** The most important columns, as many as the table can show without sideways scrolling. */
  function fitting(all: readonly Column[]): Column[] {
    let free = width - nameWidth;
    return all.filter((column) => column.importance > 0 && (free -= widthOf(column)) >= 0);
  }

  function open(id: string): void {
    active = id;
    session.go.open({ topologyId: session.shown.view.topologyId, id }, true);
  }

  /** Makes a row the active one and scrolls to it. */
  function choose(place: number): void {
    const row = rows[Math.min(rows.length - 1, Math.max(0, place))];
    if (!row || !scroller) return;
    active = row.id;
    const top = rows.indexOf(row) * ROW_PX;
    // The header covers the first row of the visible area.
    const bottom = top + 2 * ROW_PX;
    if (top < scroller.scrollTop) scroller.scrollTop = top;
    else if (bottom > scroller.scrollTop + scroller.clientHeight)
      scroller.scrollTop = bottom - scroller.clientHeight;
  }

  function onkeydown(event: KeyboardEvent): void {
    // The header has buttons, which use the same keys.
    if (event.target !== grid || event.ctrlKey || event.metaKey || event.altKey) return;
    const at = rows.findIndex(({ id }) => id === active);
    const page = Math.max(1, Math.floor(height / ROW_PX) - 2);
    const places: Readonly<Record<string, number>> = {
      ArrowDown: at + 1,
      ArrowUp: at - 1,
      PageDown: at + page,
      PageUp: at - page,
      Home: 0,
      End: rows.length - 1,
    };
    const place = places[event.key];
    if (place !== undefined) choose(place);
    else if ((event.key === "Enter" || event.key === " ") && at >= 0) open(active);
    else return;
    event.preventDefault();
  }

  function onclick(event: MouseEvent): void {
    // A link has no row, so a click on it opens no details.
    const row = event.target instanceof Element ? event.target.closest<HTMLElement>("a, [data-row]") : null;
    // A click at the end of a text selection opens nothing, so that people can copy values.
    if (row?.dataset["row"] !== undefined && getSelection()?.isCollapsed !== false) open(row.dataset["row"]);
  }

  function download(): void {
    const name = fileName(session.shown.view.topologyId, "csv", nowMs);
    saveFile(name, csvFile(nodeRows(rows, columns, context)));
  }

  /** A name that does not fit is cut before its end, because the ends of long names differ most. */
  function partsOf(name: string): [string, string] {
    const [, start = name, end = ""] = /^(.{16,}\S)(\S.{7})$/u.exec(name) ?? [];
    return [start, end];
  }

  function silentFor(node: NodeSummary): string {
    const { stale, age } = statusOf(node, nowMs);
    return stale === "unknown" ? stale : viewStrings.silentFor(age);
  }
</script>

<section class="view" aria-label={tableStrings.label(session.title)} style:padding-inline-end="{covered}px">
  <div class="view-tools not-on-screens">
    <p class="minor" role="status">
      {tableStrings.count(strings.nodeCount(rows.length), listed.length - rows.length)}
    </p>
    <ColumnMenu
      {available}
      shown={columns}
      isDefault={table.columns.length === 0}
      onchange={(ids) => session.go.changeTable({ columns: ids })}
    />
    <button type="button" class="button" onclick={download}>{tableStrings.csv}</button>
  </div>
  <div
    class="scroll"
    bind:this={scroller}
    bind:clientHeight={height}
    bind:clientWidth={width}
    onscroll={() => (scrollTop = scroller?.scrollTop ?? 0)}
  >
    <table
      bind:this={grid}
      role="grid"
      tabindex="0"
      aria-label={tableStrings.label(session.title)}
      aria-rowcount={rows.length + 1}
      aria-activedescendant={activeRow < 0 ? undefined : `row-${first + activeRow}`}
      style:min-inline-size="{minWidth}px"
      {onclick}
      {onkeydown}
      {@attach steady.watch}
    >
      <colgroup>
        <col />
        {#each columns as column (column.id)}<col style:inline-size="{stretchedWidthOf(column)}px" />{/each}
      </colgroup>
      <SortHead {heads} sort={order} onsort={(next) => session.go.changeTable({ sort: formatOrder(next) })} />
      <tbody>
        {#if first > 0}<tr class="gap" aria-hidden="true" style:block-size="{first * ROW_PX}px"></tr>{/if}
        {#each visible as node, i (node.id)}
          {const silent = $derived(silentFor(node))}
          {const [start, end] = $derived(partsOf(node.label))}
          <tr
            id="row-{first + i}"
            data-row={node.id}
            aria-rowindex={first + i + 2}
            aria-selected={node.id === session.selected}
            class={{
              active: node.id === active,
              "last-pinned": isPinned(node) && !isPinned(rows[first + i + 1]),
            }}
          >
            <th scope="row" data-alert={alertOf(node)} title={node.label}>
              <span class="name">
                <NodeIcon
                  outline={outlineOf(node.shape)}
                  size={24}
                  group={node.stack}
                  pseudo={node.pseudo}
                  stale={staleOf(node)?.state ?? null}
                  {node}
                />
                <span>{start}</span>{#if end !== ""}<span class="end">{end}</span>{/if}
                {#if isPinned(node)}<span class="silent minor" title={tableStrings.pinnedHint}>
                    <Icon name="pin" size={12} />
                  </span>{/if}
                {#if silent !== ""}<span class="silent minor">{silent}</span>{/if}
              </span>
            </th>
            {#each columns as column (column.id)}
              {const text = $derived(textOf(column, node, context, nowMs))}
              <td
                class={{ numeric: column.numeric, bar: column.shareOf && text !== "" }}
                data-alert={column.alertOf?.(node)}
                style:--share={column.shareOf?.(node)}
                title={text}
              >
                {#if column.hasLinks}<Links links={parseLinks(text)} />{:else}{text}{/if}
              </td>
            {/each}
          </tr>
        {/each}
        {#if last < rows.length}<tr
            class="gap"
            aria-hidden="true"
            style:block-size="{(rows.length - last) * ROW_PX}px"
          ></tr>{/if}
      </tbody>
    </table>
    {#if rows.length === 0 && session.nodes.size > 0}<p class="view-empty">
        {tableStrings.nothingFound}
      </p>{/if}
  </div>
</section>

<style>
  .view-tools p {
    flex: 1;
    font-variant-numeric: tabular-nums;
  }

  table {
    inline-size: 100%;
    border-spacing: 0;
    table-layout: fixed;
    font-variant-numeric: tabular-nums;
  }

  table:focus-visible {
    outline-offset: -2px;
  }

  table :global(th),
  td {
    block-size: 32px;
    padding: 0 8px;
    background: var(--row, var(--surface));
    border-block-end: 1px solid var(--line);
    font-weight: 400;
    text-align: start;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  .last-pinned > * {
    border-block-end: 3px double var(--muted);
  }

  /* The names and the header stay visible while the table scrolls. */
  table :global(th:first-child) {
    position: sticky;
    inset-inline-start: 0;
    padding-inline-start: 16px;
  }

  table :global(:is(th, td):last-child) {
    padding-inline-end: 16px;
  }

  table :global(thead th) {
    position: sticky;
    inset-block-start: 0;
    z-index: 1;
  }

  table :global(thead th:first-child) {
    z-index: 2;
  }

  tbody tr {
    cursor: pointer;
  }

  tr:hover,
  .active {
    --row: var(--hover);
  }

  [aria-selected="true"] {
    --row: var(--accent-soft);
  }

  table:focus-visible .active > :first-child {
    box-shadow: inset 3px 0 var(--accent);
  }

  .name {
    display: flex;
    align-items: center;
    gap: 7px;
  }

  .name > span {
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .name > .end {
    flex: none;
    margin-inline-start: -7px;
  }

  .name > .silent {
    flex-shrink: 9999;
  }

  tbody [data-alert="warn"] {
    --bar: var(--warn);
    color: var(--warn);
    font-weight: 600;
  }

  tbody [data-alert="danger"] {
    --bar: var(--danger);
    color: var(--danger);
    font-weight: 600;
  }

  .bar::after {
    content: "";
    display: block;
    block-size: 4px;
    border-radius: 2px;
    background: linear-gradient(to right, var(--bar, var(--accent)) calc(var(--share) * 100%), var(--line) 0);
  }

  table :global(.numeric) {
    text-align: end;
  }
</style>
