<!-- Describes a silence, with a button that ends it. A silence that a label has set has no button, because it lasts until the label is removed. -->
<script lang="ts">
  import type { Silence } from "../../core/protocol/problems";
  import { peerNowMs, save, type Writer } from "./save";
  import SettingButton from "./SettingButton.svelte";
  import { endOf } from "./settings";
  import { settingStrings } from "./strings";

  let { writer, silence }: { writer: Writer; silence: Silence } = $props();

  const end = (): Promise<boolean> => save(writer, endOf(silence, peerNowMs(writer)), [silence.host]);
</script>

<p>
  <span><b>{silence.subject}</b> · {settingStrings.describe(silence, peerNowMs(writer))}</span>
  {#if silence.kind !== "label"}
    <SettingButton {writer} label={settingStrings.end(silence, peerNowMs(writer))} onclick={end} />
  {/if}
</p>

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    overflow-wrap: anywhere;
  }
</style>
