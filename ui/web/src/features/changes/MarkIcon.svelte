<script lang="ts">
  import type { ChangeMark } from "../../core/model/change-marks";

  interface Props {
    mark: ChangeMark;
  }
  let { mark }: Props = $props();

  const SQUARE = "M3.500 1.500h9a2 2 0 0 1 2 2v9a2 2 0 0 1-2 2h-9a2 2 0 0 1-2-2v-9a2 2 0 0 1 2-2";
  /** The same shapes and symbols as on the map: see `map/paint/change-layer.ts`. */
  const PATHS: Readonly<Record<ChangeMark, [shape: string, symbol: string]>> = {
    new: ["M8 1a7 7 0 1 0 0 14a7 7 0 0 0 0-14", "M4.500 8h7M8 4.500v7"],
    gone: [SQUARE, "M4.500 8h7"],
    changed: ["M8 0l8 8l-8 8l-8-8z", "M4.500 9L6.700 6.700L9.300 9.300L11.500 7"],
    missing: [SQUARE, "M5.400 5.400l5.200 5.200M10.600 5.400l-5.200 5.200"],
  };
</script>

<svg class={mark} width="14" height="14" viewBox="0 0 16 16" aria-hidden="true">
  <path d={PATHS[mark][0]} fill="currentColor" />
  <path class="symbol" d={PATHS[mark][1]} />
</svg>

<style>
  svg {
    margin-inline-end: 7px;
    color: var(--danger);
    vertical-align: -2px;
  }

  .new {
    color: var(--ok);
  }

  .changed {
    color: var(--warn);
  }

  .symbol {
    fill: none;
    stroke: var(--surface);
    stroke-width: 1.7;
    stroke-linecap: round;
    stroke-linejoin: round;
  }
</style>
