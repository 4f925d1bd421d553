<!-- Adds a check, or replaces one. -->
<script lang="ts">
  import { notice } from "../../core/kit/notice.svelte";
  import { writersOf } from "../settings/origins";
  import { save, type Writer } from "../settings/save";
  import SettingForm from "../settings/SettingForm.svelte";
  import type { CheckOptions } from "../settings/settings";
  import { settingStrings } from "../settings/strings";
  import type { Site } from "./sites";
  import { siteStrings } from "./strings";

  interface Props {
    writer: Writer;
    /** The site that the form begins with. */
    site?: Site;
    /** The sites whose checks a new one must not replace. */
    others?: readonly Site[];
    onsaved: () => void;
  }
  let { writer, site, others = [], onsaved }: Props = $props();

  const { form } = siteStrings;
  const NO_OPTIONS: CheckOptions = { name: "", status: null, text: "", maxTimeMs: null, checkedBy: "" };

  let url = $state("");
  let options = $state({ ...NO_OPTIONS });

  const probes = $derived(writer.session.state.probes ?? []);
  const hostNames = $derived(new Set(probes.map(({ hostname }) => hostname).sort()));

  function reset(): void {
    // On loopback, the URL of a site ends with its host.
    url = site?.url.split("#")[0] ?? "";
    options = { ...(site?.options ?? NO_OPTIONS) };
  }

  async function add(): Promise<boolean> {
    if (others.some((other) => other.options && other.url === url.trim().replace(/\/$/, ""))) {
      notice.show(siteStrings.exists, "problem");
      return false;
    }
    const own = writer.session.state.peer;
    const namedHosts = own?.hostname === options.checkedBy ? [own.id] : [];
    const hosts = site?.options ? writersOf(site.origins) : namedHosts;
    const isSaved = await save(writer, { kind: "add-check", subject: url.trim(), options }, hosts);
    if (isSaved) onsaved();
    return isSaved;
  }
</script>

<SettingForm
  {writer}
  label={site?.options ? siteStrings.edit : siteStrings.add}
  hint={siteStrings.addHint}
  submitLabel={settingStrings.save}
  onopen={reset}
  onsave={add}
>
  <label class="url">
    {form.url}
    <input
      class="field"
      type="text"
      inputmode="url"
      required
      readonly={Boolean(site?.options)}
      spellcheck="false"
      autocapitalize="off"
      placeholder={form.urlExample}
      bind:value={url}
    />
  </label>
  <label>
    {form.name}
    <input
      class="field"
      type="text"
      autocomplete="off"
      placeholder={form.optional}
      bind:value={options.name}
    />
  </label>
  <label>
    {form.status}
    <input
      class="field"
      type="number"
      min="200"
      max="599"
      placeholder={form.optional}
      bind:value={options.status}
    />
  </label>
  <label>
    {form.text}
    <input
      class="field"
      type="text"
      autocomplete="off"
      placeholder={form.optional}
      bind:value={options.text}
    />
  </label>
  <label>
    {form.maxTime}
    <input
      class="field"
      type="number"
      min="1"
      max="10000"
      placeholder={form.optional}
      bind:value={options.maxTimeMs}
    />
  </label>
  <label>
    {form.host}
    <select class="field" bind:value={options.checkedBy}>
      <option value="">{form.anyHost}</option>
      {#each hostNames as name (name)}<option value={name}>{name}</option>{/each}
    </select>
  </label>
</SettingForm>

<style>
  .url {
    flex: 1 1 280px;
  }

  input {
    min-inline-size: 0;
  }
</style>
