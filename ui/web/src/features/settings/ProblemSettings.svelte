<!-- Silences or dismisses an open problem, and removes its lost hosts. -->
<script lang="ts">
  import type { Problem } from "../../core/protocol/problems";
  import RemoveHost from "./RemoveHost.svelte";
  import { save, type Writer } from "./save";
  import SettingForm from "./SettingForm.svelte";
  import SilenceLine from "./SilenceLine.svelte";
  import { DURATIONS, settingStrings } from "./strings";

  let { writer, problem }: { writer: Writer; problem: Problem } = $props();

  const { subject, silence } = $derived(problem);
  const parties = $derived(problem.parties.filter(({ host }) => host !== ""));
  /** The problem of a server outside the cluster is on the hosts of its clients. */
  const endpoints = $derived(parties.length > 0 ? parties : problem.edges.map(({ client }) => client));
  const hosts = $derived(endpoints.map(({ host }) => host));

  let longestMs = $state<number | null>(null);
</script>

{#if silence}
  <SilenceLine {writer} {silence} />
{:else}
  <SettingForm
    {writer}
    label={settingStrings.silence}
    hint={settingStrings.silenceHint}
    onsave={() => save(writer, { kind: "silence", subject, cause: problem, longestMs }, hosts)}
  >
    <label>
      {settingStrings.limit}
      <select class="field" bind:value={longestMs}>
        <option value={null}>{settingStrings.noLimit}</option>
        {#each DURATIONS as [label, value] (label)}<option {value}>{label}</option>{/each}
      </select>
    </label>
  </SettingForm>
{/if}
<SettingForm
  {writer}
  label={settingStrings.dismiss}
  hint={settingStrings.dismissHint}
  onsave={() => save(writer, { kind: "dismiss", subject, cause: problem }, hosts)}
/>
{#if problem.kind === "host-lost"}
  {#each new Map(parties.map(({ host, name }) => [host, name])) as [host, name] (host)}
    <RemoveHost {writer} {host} {name} />
  {/each}
{/if}
