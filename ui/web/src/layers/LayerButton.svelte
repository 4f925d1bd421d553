<script lang="ts">
  import type { Session } from "../session";
  import IconButton from "../kit/IconButton.svelte";
  import { layerOf, showNextLayer } from "./choice";
  import { layerStrings } from "./strings";

  let { session }: { session: Session } = $props();
</script>

<IconButton
  class="layer-button"
  icon="layers"
  label={layerStrings.next}
  keys="n"
  aria-pressed={layerOf(session) !== ""}
  onclick={() => showNextLayer(session)}
/>
