<script lang="ts">
  import Section from "../kit/Section.svelte";
  import { panelWidth } from "../panels/width";
  import type { Session } from "../session";
  import { parseChanges } from "./responses";
  import { Inquiry } from "./inquiry.svelte";
  import { notesOf } from "./notes";
  import Notes from "./Notes.svelte";
  import { QUERIES, queryUrl } from "./queries";
  import { byCaller } from "./rows";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    /** Id of the container's node. */
    id: string;
    /** Id of its host. Only this host is asked. */
    host: string;
    /** The current time by the peer's clock. */
    nowMs: number;
  }
  let { session, id, host, nowMs }: Props = $props();

  /** Maximum number of destinations in the details. The panel has all. */
  const SHOWN_MAX = 8;
  const PERIOD = QUERIES.outside.defaultPeriod;
  const EVERY_MS = 60_000;

  const inquiry = new Inquiry(
    () => queryUrl(document.baseURI, "outside", PERIOD, { topology: "containers", host }),
    () => EVERY_MS,
    parseChanges,
  );
  const { report } = $derived(inquiry);
  const rows = $derived(
    byCaller(report?.rows.filter(({ nodes }) => nodes.client.includes(id)) ?? []).flatMap(
      ({ destinations }) => destinations,
    ),
  );
  const notes = $derived(report ? notesOf(report, PERIOD) : []);

  function showAll(): void {
    session.go.setPanel("changes", "outside");
    // On narrow screens the details would cover the panel.
    if (panelWidth(innerWidth) === 0) session.go.closeAll();
  }
</script>

{#if rows.length > 0 || notes.some(({ isProblem }) => isProblem)}
  <Section
    title={changeStrings.tabs.outside}
    count={rows.length}
    summary={changeStrings.outsidePeriod(PERIOD)}
  >
    <Notes {notes} />
    <ul aria-label={changeStrings.tabs.outside}>
      {#each rows.slice(0, SHOWN_MAX) as { atMs, relation }, i (i)}
        {@const { server, programs, addresses } = relation}
        <li>
          <span>{changeStrings.destination(relation)}</span>
          <span class="minor">{changeStrings.ago(atMs, nowMs)}</span>
          <span class="minor"
            >{[...programs, ...addresses.filter((one) => one !== server.name)].join(" · ")}</span
          >
        </li>
      {/each}
    </ul>
    <button type="button" class="link" onclick={showAll}>{changeStrings.outsideAll}</button>
  </Section>
{/if}

<style>
  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: baseline;
    gap: 0 12px;
    padding-block: 5px;
    border-block-start: 1px solid var(--line);
    overflow-wrap: anywhere;
  }

  button {
    padding-block: 3px;
    font-size: 12px;
  }
</style>
