<!-- Removes a lost host from all maps. -->
<script lang="ts">
  import { save, type Writer } from "./save";
  import SettingForm from "./SettingForm.svelte";
  import { settingStrings } from "./strings";

  interface Props {
    writer: Writer;
    /** Its peer ID. */
    host: string;
    name: string;
  }
  let { writer, host, name }: Props = $props();
</script>

<SettingForm
  {writer}
  label="{settingStrings.removeHost} {name}"
  hint={settingStrings.removeHint(name)}
  submitLabel={settingStrings.removeHost}
  onsave={() => save(writer, { kind: "remove-host", subject: host }, [])}
/>
