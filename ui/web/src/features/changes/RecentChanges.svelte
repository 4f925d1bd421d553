<!-- The newest changes of one node, in its details. -->
<script lang="ts">
  import Section from "../../core/kit/Section.svelte";
  import { panelWidth } from "../../core/kit/panel-width";
  import type { Session } from "../../core/session/session";
  import { Inquiry } from "./inquiry.svelte";
  import MarkIcon from "./MarkIcon.svelte";
  import { notesOf } from "./notes";
  import Notes from "./Notes.svelte";
  import { queryUrl } from "./queries";
  import { markOf } from "./rows";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    /** The view of the node, and its id. */
    topology: string;
    id: string;
    /** If the node is on one host, only this host is asked. */
    host: string | undefined;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, topology, id, host, nowMs }: Props = $props();

  /** Maximum number of changes in the details. The panel has all. */
  const SHOWN_MAX = 4;
  const PERIOD = "1d";
  const EVERY_MS = 60_000;

  const inquiry = new Inquiry(
    () => queryUrl(document.baseURI, "changes", PERIOD, { topology, host }),
    () => EVERY_MS,
  );
  const { report } = $derived(inquiry);
  const rows = $derived(
    report?.rows.filter(({ nodes }) => [nodes.subject, nodes.client, nodes.server].flat().includes(id)) ?? [],
  );
  const notes = $derived(report ? notesOf(report, PERIOD) : []);

  function showAll(): void {
    session.go.setPanel("changes");
    session.go.setPeriod(PERIOD);
    // On narrow screens the details would cover the panel.
    if (panelWidth(innerWidth) === 0) session.go.closeAll();
  }
</script>

{#if rows.length > 0 || notes.some(({ isProblem }) => isProblem)}
  <Section title={changeStrings.recent} count={rows.length} summary={changeStrings.recentPeriod(PERIOD)}>
    <Notes {notes} />
    <ul aria-label={changeStrings.recent}>
      {#each rows.slice(0, SHOWN_MAX) as change, i (i)}
        {const { atMs, kind, subject, connection } = $derived(change)}
        <li>
          <span>
            <MarkIcon mark={markOf(change)} />{changeStrings.kinds[kind] ?? changeStrings.otherKind}:
            {connection ? changeStrings.edge(connection) : subject.label}
            <span class="minor">{changeStrings.detail(change)}</span>
          </span>
          <span class="minor">{changeStrings.ago(atMs, nowMs)}</span>
        </li>
      {/each}
    </ul>
    <button type="button" class="link" onclick={showAll}>{changeStrings.recentAll}</button>
  </Section>
{/if}

<style>
  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: baseline;
    gap: 8px;
    padding-block: 5px;
    border-block-start: 1px solid var(--line);
    overflow-wrap: anywhere;
  }

  button {
    padding-block: 3px;
    font-size: 12px;
  }
</style>
