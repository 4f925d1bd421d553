<!-- The notes at the bottom of a past map: which hosts or times are not recorded, and the differences between two moments. -->
<script lang="ts">
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import DifferenceList from "./DifferenceList.svelte";
  import { historyStrings } from "./strings";
  import { formatMoment } from "../../core/times";
  import type { PastState } from "../../core/model/past";

  interface Props {
    session: Session;
    past: PastState;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
    nowMs: number;
  }
  let { session, past, covered, nowMs }: Props = $props();

  const note = $derived.by(() => {
    const { moments } = past;
    const unrecorded = moments.find(({ isRecorded }) => !isRecorded);
    if (unrecorded && moments.length === 2)
      return historyStrings.notComparable(formatMoment(unrecorded.atMs, nowMs));
    // An empty map says this itself, unless the table covers it.
    if (past.absence)
      return session.nodes.size > 0 || session.mode !== "map"
        ? `${past.absence.title}. ${past.absence.text}`
        : "";
    const names = [...new Set(moments.flatMap(({ unknownHosts }) => unknownHosts.map(({ name }) => name)))];
    return names.length === 0 ? "" : historyStrings.unknownHosts(names.sort(), moments.length === 2);
  });
</script>

<div
  class={["notes", { compared: past.comparison, table: session.mode !== "map" }]}
  style:inset-inline-end="{covered + 16}px"
>
  <div role="status">
    {#if note !== ""}<p class="notice card low"><Icon name="help" size={14} />{note}</p>{/if}
  </div>
  {#if past.comparison}
    <DifferenceList
      differences={past.comparison.differences}
      onopen={({ of }) => session.go.open({ topologyId: session.state.view.topologyId, ...of }, true)}
    />
  {/if}
</div>

<style>
  /* The notes are above the tools of the selected node. */
  .notes {
    position: absolute;
    grid-area: 1 / 1 / 2 / 2;
    inset-block-end: 58px;
    inset-inline-start: 16px;
    display: grid;
    justify-items: start;
    gap: 8px;
    max-inline-size: 296px;
    font-size: 12px;
  }

  /* The left side of the table has the names. */
  .table {
    inset-block-end: 16px;
    inset-inline-start: auto;
    justify-items: end;
  }

  p {
    padding: 8px 12px;
    border-radius: var(--radius);
  }

  p :global(svg) {
    color: var(--past);
  }

  /* A narrow map has no free side. */
  @media (width < 760px) {
    .compared:not(.table) {
      inset-block: 4px auto;
      display: flex;
      flex-direction: column-reverse;
    }
  }
</style>
