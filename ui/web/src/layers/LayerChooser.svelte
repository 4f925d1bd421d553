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

<div>
  <span aria-hidden="true">{layerStrings.label}</span>
  <SegmentedControl
    label={layerStrings.label}
    {choices}
    chosen={[layer]}
    onchoose={(value) => setLayer(session, value === layer ? "" : value)}
  />
</div>

<style>
  div {
    display: flex;
    align-items: center;
    gap: 8px;
    border-radius: var(--radius);
    background: var(--bg);
    box-shadow: 0 0 0 4px var(--bg);
    color: var(--muted);
    font-size: 12px;
    pointer-events: auto;
  }

  /* Narrow screens have `LayerButton` instead. */
  @media (width < 760px) {
    div {
      display: none;
    }
  }
</style>
