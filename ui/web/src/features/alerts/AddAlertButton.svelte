<!-- Makes a search an alert, and opens the list of alerts. -->
<script lang="ts">
  import { ALL_ALERTS } from "../../core/protocol/problems";
  import { offersMonitoring, save, type Writer } from "../settings/save";
  import SettingButton from "../settings/SettingButton.svelte";
  import { alertStrings } from "./strings";

  interface Props {
    writer: Writer;
    query: string;
    ondone: () => void;
  }
  let { writer, query, ondone }: Props = $props();

  /** People also type a whole rule into the search. */
  const hasDuration = $derived(/ for \d\S*$/.test(query.trim()));
  const rule = $derived(hasDuration ? query.trim() : `${query.trim()} for 5m`);
  const label = $derived(hasDuration ? alertStrings.add : alertStrings.fromSearch);

  async function add(): Promise<void> {
    const { session } = writer;
    if (!(await save(writer, { kind: "add-alert", subject: rule }, []))) return;
    session.go.openProblem(ALL_ALERTS);
    ondone();
  }
</script>

{#if offersMonitoring(writer)}
  <p><SettingButton {writer} {label} hint={alertStrings.addHint} onclick={add} /></p>
{/if}

<style>
  p {
    padding: 6px 8px;
  }
</style>
