<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Session } from "../../core/session/session";
  import Prose from "../../core/kit/Prose.svelte";
  import type { Inquiry } from "./inquiry.svelte";
  import { notesOf } from "./notes";
  import Notes from "./Notes.svelte";
  import type { Period } from "./queries";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    inquiry: Inquiry;
    period: Period;
    /** The response in one sentence, if it has rows. */
    summary: string;
    /** The response if it has no rows, and what would appear here. */
    empty: string;
    help: string;
    /** The rows. */
    children: Snippet;
  }
  let { session, inquiry, period, summary, empty, help, children }: Props = $props();

  const { report, failure } = $derived(inquiry);
  const hasRows = $derived(report !== null && report.rows.length > 0);
  const notes = $derived([
    ...(failure === null ? [] : [{ text: changeStrings.failed(failure, report !== null), isProblem: true }]),
    ...(report ? notesOf(report, period) : []),
    ...(session.isPast ? [{ text: changeStrings.inPast, isProblem: false }] : []),
  ]);
</script>

<p class="summary" role="status">{hasRows ? summary : ""}</p>
<Notes {notes} />
{#if failure !== null}
  <button type="button" class="button" onclick={() => inquiry.refresh()}>{changeStrings.retry}</button>
{/if}
{#if hasRows}
  {@render children()}
{:else if report}
  <div class="empty" role="status">
    <h3>{empty}</h3>
    <p><Prose text={help} /></p>
  </div>
{:else if failure === null}
  <p class="empty" role="status">{changeStrings.loading}</p>
{/if}

<style>
  .summary {
    padding-block: 10px 6px;
    font-weight: 550;
  }

  .empty {
    max-inline-size: 520px;
    margin: min(5vh, 48px) auto 0;
    color: var(--muted);
    text-align: center;
  }

  h3 {
    margin: 0 0 6px;
    color: var(--text);
    font-size: 14px;
  }
</style>
