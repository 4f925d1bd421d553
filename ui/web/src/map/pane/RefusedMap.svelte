<!-- Says why a peer may respond without sending the map. -->
<script lang="ts">
  import Prose from "../../core/kit/Prose.svelte";
  import { viewStrings } from "../../core/view-strings";

  let { isHosted }: { isHosted: boolean } = $props();
</script>

<Prose text={isHosted ? viewStrings.refusedHostedMap : viewStrings.refusedMap} />
