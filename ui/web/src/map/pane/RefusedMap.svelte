<!-- The message for a peer that responds to requests, but whose live stream cannot be opened. -->
<script lang="ts">
  import Prose from "../../core/kit/Prose.svelte";
  import { viewStrings } from "../../core/view-strings";

  let { isHosted }: { isHosted: boolean } = $props();
</script>

<Prose text={isHosted ? viewStrings.refusedHostedMap : viewStrings.refusedMap} />
