<script lang="ts">
  import type { Session } from "../session";
  import Icon from "../kit/Icon.svelte";
  import { layerOf, showNextLayer } from "./choice";
  import { layerStrings } from "./strings";

  let { session }: { session: Session } = $props();
</script>

<button
  type="button"
  class="icon-button"
  aria-label={layerStrings.next}
  aria-pressed={layerOf(session) !== ""}
  title="{layerStrings.next} (n)"
  onclick={() => showNextLayer(session)}><Icon name="layers" /></button
>

<style>
  /* Wide screens have `LayerChooser` instead. */
  @media (width >= 760px) {
    button {
      display: none;
    }
  }
</style>
