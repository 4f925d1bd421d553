<!-- One alert rule, with what matches it now. -->
<script lang="ts">
  import Prose from "../../core/kit/Prose.svelte";
  import { sentence } from "../../core/format";
  import { shownText } from "../../core/protocol/parse";
  import { describeOrigins, isShared, writersOf } from "../settings/origins";
  import { offersMonitoring, save, type Writer } from "../settings/save";
  import SettingForm from "../settings/SettingForm.svelte";
  import type { Rule } from "./alerts";
  import { alertStrings } from "./strings";

  interface Props {
    writer: Writer;
    rule: Rule;
    onsaved: () => void;
  }
  let { writer, rule, onsaved }: Props = $props();

  const { origins, matches, matchCount, notes } = $derived(rule);

  async function remove(): Promise<boolean> {
    const isSaved = await save(writer, { kind: "remove-alert", subject: rule.rule }, writersOf(origins));
    if (isSaved) onsaved();
    return isSaved;
  }
</script>

<section aria-label={shownText(rule.rule)}>
  <header>
    <div class="title">
      <code>{shownText(rule.rule)}</code>
      <p class="minor">{describeOrigins(origins)}</p>
    </div>
    {#if isShared(origins) && offersMonitoring(writer)}
      <SettingForm {writer} label={alertStrings.remove} hint={alertStrings.removeHint} onsave={remove} />
    {/if}
  </header>
  <ul>
    {#each matches as { text, isFiring }, i (i)}
      <li>
        <b class={["pill", { firing: isFiring }]} title={isFiring ? undefined : alertStrings.pendingHint}>
          {isFiring ? alertStrings.firing : alertStrings.pending}
        </b>
        {text}
      </li>
    {:else}
      <li class="minor">{alertStrings.noMatch}</li>
    {/each}
    {#if matchCount > matches.length}<li class="minor">
        {alertStrings.more(matchCount - matches.length)}
      </li>{/if}
    {#each notes as note, i (i)}<li class="note"><Prose text={sentence(note)} /></li>{/each}
  </ul>
</section>

<style>
  header {
    display: flex;
    flex-wrap: wrap;
    gap: 6px;
    font-size: 12px;
  }

  .title {
    flex: 1;
  }

  code {
    font-size: 14px;
    font-weight: 600;
  }

  li {
    margin-block-start: 6px;
  }

  .firing {
    background: var(--danger-soft);
    color: var(--danger);
  }

  .note {
    color: var(--warn);
  }
</style>
