<script lang="ts">
  import type { Session } from "../session";
  import SegmentedControl from "../kit/SegmentedControl.svelte";
  import { layerOf, LAYERS, setLayer } from "./choice";
  import { layerStrings } from "./strings";

  let { session }: { session: Session } = $props();

  const choices = LAYERS.filter((layer) => layer !== "").map((value) => ({
    value,
    label: layerStrings.layers[value].name,
    title: `${layerStrings.layers[value].hint} (n)`,
  }));
  const layer = $derived(layerOf(session));
</script>

<div class="on-map minor">
  <span aria-hidden="true">{layerStrings.label}</span>
  <SegmentedControl
    label={layerStrings.label}
    {choices}
    chosen={[layer]}
    onchoose={(value) => setLayer(session, value === layer ? "" : value)}
  />
</div>

<style>
  /* Narrow screens have `LayerButton` instead. */
  @media (width < 760px) {
    div {
      display: none;
    }
  }
</style>
