<!-- The buttons that change the check of a site. -->
<script lang="ts">
  import { writersOf } from "../settings/origins";
  import { save, type Writer } from "../settings/save";
  import SettingButton from "../settings/SettingButton.svelte";
  import SettingForm from "../settings/SettingForm.svelte";
  import type { Setting } from "../settings/settings";
  import { settingStrings } from "../settings/strings";
  import CheckForm from "./CheckForm.svelte";
  import type { Site } from "./sites";
  import { siteStrings } from "./strings";

  interface Props {
    writer: Writer;
    site: Site;
    onsaved: () => void;
  }
  let { writer, site, onsaved }: Props = $props();

  /** It stands for a secret in a URL, which the page therefore cannot send again. */
  const MASK = "***";

  let path = $state("");

  async function change(setting: Setting, hosts: readonly string[]): Promise<boolean> {
    const isSaved = await save(writer, setting, hosts);
    if (isSaved) onsaved();
    return isSaved;
  }
</script>

{#if site.options}
  {#if !site.url.includes(MASK)}<CheckForm {writer} {site} {onsaved} />{/if}
  <SettingForm
    {writer}
    label={siteStrings.remove}
    hint={siteStrings.removeHint(site.url)}
    onsave={() => change({ kind: "remove-check", subject: site.url }, writersOf(site.origins))}
  />
{:else if site.found && site.origins.length === 0}
  {const { route: subject, hosts, isOff, path: givenPath } = $derived(site.found)}
  <SettingButton
    {writer}
    label={isOff ? siteStrings.turnOn : siteStrings.turnOff}
    onclick={() => change({ kind: isOff ? "reset-site" : "site-off", subject }, hosts)}
  />
  <SettingForm
    {writer}
    label={siteStrings.setPath}
    hint={siteStrings.pathHint}
    submitLabel={settingStrings.save}
    onopen={() => (path = givenPath)}
    onsave={() =>
      change(path === "" ? { kind: "reset-site", subject } : { kind: "site-path", subject, path }, hosts)}
  >
    <label>
      {siteStrings.form.path}
      <input
        class="field"
        type="text"
        spellcheck="false"
        autocapitalize="off"
        placeholder="/health"
        bind:value={path}
      />
    </label>
  </SettingForm>
  {#if site.state === "not checked" && !isOff}<CheckForm {writer} {site} {onsaved} />{/if}
{/if}
