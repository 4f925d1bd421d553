<!-- The silences of a host, a workload or a site, and the form that plans its maintenance. -->
<script lang="ts">
  import { HOUR_MS, SECOND_MS } from "../../core/times";
  import { notice } from "../../core/kit/notice.svelte";
  import { peerNowMs, save, type Writer } from "./save";
  import SettingForm from "./SettingForm.svelte";
  import SilenceLine from "./SilenceLine.svelte";
  import { DURATIONS, settingStrings } from "./strings";

  interface Props {
    writer: Writer;
    subject: string;
    /** The project of a workload. Projects have no details of their own, so the form offers it too. */
    project?: string;
    /** The peer IDs of the hosts that the subject is on. */
    hosts: readonly string[];
  }
  let { writer, subject, project = "", hosts }: Props = $props();

  let isForProject = $state(false);
  /** In the time zone of the browser. Empty for now. */
  let start = $state("");
  let durationMs = $state(2 * HOUR_MS);
  let reason = $state("");

  const covered = $derived(isForProject ? project : subject);
  const silences = $derived(
    writer.session.state.silences.filter(
      (silence) => [subject, project].includes(silence.subject) && ["", ...hosts].includes(silence.host),
    ),
  );

  async function plan(): Promise<boolean> {
    const nowMs = peerNowMs(writer);
    const fromMs = start === "" ? nowMs - (nowMs % SECOND_MS) : Date.parse(start);
    const untilMs = fromMs + durationMs;
    if (untilMs <= nowMs) {
      notice.show(settingStrings.alreadyOver, "problem");
      return false;
    }
    return save(writer, { kind: "maintenance", subject: covered, fromMs, untilMs, reason }, hosts);
  }
</script>

{#each silences as silence, i (i)}<SilenceLine {writer} {silence} />{/each}
<SettingForm
  {writer}
  label={settingStrings.maintenance}
  title={settingStrings.maintenanceOf(covered)}
  hint={settingStrings.maintenanceHint}
  submitLabel={settingStrings.save}
  onsave={plan}
>
  {#if project !== ""}
    <label>
      {settingStrings.covers}
      <select class="field" bind:value={isForProject}>
        <option value={false}>{subject}</option>
        <option value={true}>{settingStrings.project(project)}</option>
      </select>
    </label>
  {/if}
  <label>
    {settingStrings.start}
    <input class="field" type="datetime-local" max="9999-12-31T23:59" bind:value={start} />
  </label>
  <label>
    {settingStrings.duration}
    <select class="field" bind:value={durationMs}>
      {#each DURATIONS as [label, value] (label)}<option {value}>{label}</option>{/each}
    </select>
  </label>
  <label>
    {settingStrings.reason}
    <input class="field" type="text" autocomplete="off" bind:value={reason} />
  </label>
</SettingForm>
