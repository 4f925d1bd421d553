<script lang="ts">
  import { encode } from "uqr";

  let { text, label }: { text: string; label: string } = $props();

  const { size, data } = $derived(encode(text, { border: 4 }));
  const squares = $derived(
    data.flatMap((row, y) => row.flatMap((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : []))).join(""),
  );
</script>

<svg viewBox="0 0 {size} {size}" role="img" aria-label={label}>
  <rect width={size} height={size} fill="white" />
  <path d={squares} />
</svg>

<style>
  /* Cameras need dark squares on white, also in the dark theme. */
  svg {
    display: block;
    inline-size: 280px;
    margin: 8px auto;
    fill: black;
    forced-color-adjust: none;
    shape-rendering: crispEdges;
  }
</style>
