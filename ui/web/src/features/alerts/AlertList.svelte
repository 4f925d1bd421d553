<!-- Each alert rule with what matches it now, and the hosts that send notifications. -->
<script lang="ts">
  import Prose from "../../core/kit/Prose.svelte";
  import { get, optionsAt, pathUrl, poll } from "../../core/net/api";
  import { problemStrings } from "../problems/strings";
  import { offersMonitoring, save, type Writer } from "../settings/save";
  import SettingForm from "../settings/SettingForm.svelte";
  import { settingStrings } from "../settings/strings";
  import { viewStrings } from "../../core/view-strings";
  import AlertRule from "./AlertRule.svelte";
  import { parseAlerts, type Alerts } from "./alerts";
  import Notifiers from "./Notifiers.svelte";
  import { alertStrings } from "./strings";

  interface Props {
    writer: Writer;
    nowMs: number;
  }
  let { writer, nowMs }: Props = $props();

  const INTERVAL_MS = 3000;

  /** `null` until the peer has responded. */
  let alerts = $state.raw<Alerts | null>(null);
  let hasFailed = $state(false);
  /** Each change loads the list at once. */
  let changes = $state(0);
  let newRule = $state("");

  const onsaved = (): number => (changes += 1);

  $effect(() => {
    void changes;
    const url = pathUrl(document.baseURI, "api/alerts", optionsAt({}, writer.session.moment));
    return poll(INTERVAL_MS, async (signal) => {
      const response = await get(url, signal);
      if (signal.aborted) return;
      hasFailed = response.type !== "ok";
      if (response.type === "ok") alerts = parseAlerts(response.body);
    });
  });

  async function add(): Promise<boolean> {
    const isSaved = await save(writer, { kind: "add-alert", subject: newRule.trim() }, []);
    if (isSaved) onsaved();
    return isSaved;
  }
</script>

<h2>{viewStrings.alerts}</h2>
{#if offersMonitoring(writer)}
  <div class="add">
    <SettingForm
      {writer}
      label={alertStrings.add}
      hint={alertStrings.addHint}
      submitLabel={settingStrings.save}
      onopen={() => (newRule = "")}
      onsave={add}
    >
      <label>
        {alertStrings.rule}
        <input
          class="field"
          type="text"
          required
          spellcheck="false"
          autocapitalize="off"
          placeholder={alertStrings.example}
          bind:value={newRule}
        />
      </label>
    </SettingForm>
  </div>
{/if}
{#if hasFailed}<p class="footnote" role="alert">{alertStrings.failed}</p>{/if}
{#if alerts}
  {#each alerts.rules as rule (rule.rule)}
    <AlertRule {writer} {rule} {onsaved} />
  {:else}
    <section class="minor"><Prose text={alertStrings.empty} /></section>
  {/each}
  {#if alerts.advice !== "" || alerts.notifiers.length > 0}
    <Notifiers {writer} notifiers={alerts.notifiers} advice={alerts.advice} {nowMs} />
  {/if}
{:else if !hasFailed}
  <p class="view-empty" role="status">{problemStrings.loading}</p>
{/if}

<style>
  .add {
    margin-block: 8px;
  }

  label {
    flex: 0 1 480px;
  }
</style>
