<!-- Makes a search an alert, and opens the list of alerts. -->
<script lang="ts">
  import { ALL_ALERTS } from "../problems/problems";
  import { offersMonitoring, save, type Writer } from "../settings/save";
  import SettingButton from "../settings/SettingButton.svelte";
  import { alertStrings } from "./strings";

  interface Props {
    writer: Writer;
    query: string;
    ondone: () => void;
  }
  let { writer, query, ondone }: Props = $props();

  async function add(): Promise<void> {
    const { session } = writer;
    if (!(await save(writer, { kind: "add-alert", subject: `${query.trim()} for 5m` }, []))) return;
    session.go.openProblem(ALL_ALERTS);
    ondone();
  }
</script>

{#if offersMonitoring(writer)}
  <p><SettingButton {writer} label={alertStrings.fromSearch} hint={alertStrings.addHint} onclick={add} /></p>
{/if}

<style>
  p {
    padding: 6px 8px;
  }
</style>
