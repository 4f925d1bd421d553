<script lang="ts">
  import Prose from "../../core/kit/Prose.svelte";
  import { sentence } from "../../core/format";
  import type { MetadataTable } from "../../core/protocol/node-details";
  import { fields, record, shownText } from "../../core/protocol/parse";
  import { request, type Outcome } from "../../core/net/api";
  import PropertyTable from "./PropertyTable.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    /** The variables of a container, as the map has them. */
    table: MetadataTable;
    /** The address of their values. */
    url: string;
    /** Why this page cannot fetch the values. Empty if it can. */
    obstacle: string;
    nowMs: number;
  }
  let { table, url, obstacle, nowMs }: Props = $props();

  const MASK = "***";

  /** With `--show-env masked`, and in the demo, the map has the values. */
  const hasValues = $derived(table.rows.some(({ entries }) => entries["value"] !== MASK));
  /** New details do not change it, so the host gets one request, and its audit log one line. */
  const address = $derived(hasValues || obstacle !== "" ? "" : url);

  let outcome = $state.raw<Outcome | null>(null);
  $effect(() => {
    let isCurrent = true;
    outcome = null;
    if (address !== "")
      void request("GET", address).then((response) => {
        if (isCurrent) outcome = response;
      });
    return () => (isCurrent = false);
  });

  const rows = $derived.by(() => {
    if (!outcome?.ok) return table.rows;
    const values = record(fields<"Environment">(outcome.body)?.variables);
    return table.rows.map(({ id, entries }) => ({
      id,
      entries: { ...entries, value: shownText(values?.[entries["label"] ?? ""] ?? MASK) },
    }));
  });
  const note = $derived.by(() => {
    if (!outcome || outcome.ok) return hasValues ? "" : obstacle;
    return sentence(outcome.message) || panelStrings.values.unreachable;
  });
</script>

<PropertyTable table={{ ...table, rows }} {nowMs} />
{#if note !== ""}<p class="footnote"><Prose text={note} /></p>{/if}

<style>
  .footnote {
    color: var(--muted);
  }
</style>
