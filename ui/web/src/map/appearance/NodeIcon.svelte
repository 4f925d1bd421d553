<script lang="ts">
  import { LOGO_SIDE, logoOf } from "../logos/logos.svelte";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import { alertOf, type NodeStatus, type RunState } from "../../core/model/status";
  import { glyphOf } from "./glyphs";
  import type { Outline } from "./shapes";
  import { glyphPath, shapePath } from "./svg";

  interface Props {
    outline: Outline;
    size: number;
    stack?: boolean;
    /** Whether the node represents something that is not part of the topology. */
    pseudo?: boolean;
    /** Whether the node represents a group, even if the group has only one member. */
    group?: boolean;
    runState?: RunState;
    /** Set if all hosts that report the node are silent. */
    stale?: NodeStatus["stale"];
    /** Decides the colour and the drawing inside the shape. */
    node?: NodeSummary;
  }
  let {
    outline,
    size,
    stack = false,
    pseudo = false,
    group = stack,
    runState = "running",
    stale = null,
    node,
  }: Props = $props();

  const hatch = $props.id();
  const path = $derived(shapePath(outline.shape, stack ? 8.5 : 9.5));
  const glyph = $derived(glyphPath(glyphOf(outline.shape, group, pseudo, node?.icon), 3.6));
  const logo = $derived(node && logoOf(node));
  const alert = $derived(node && alertOf(node));
  const runs = $derived(runState === "running" && !stale);
  const dashes = $derived(outline.dotted || pseudo || runState !== "running" ? "2.5 2" : undefined);
  const lift = $derived(stack ? "translate(0 -1)" : undefined);
</script>

<svg
  width={size}
  height={size}
  viewBox="-12 -12 24 24"
  style:color="var(--{alert || 'off'})"
  aria-hidden="true"
  focusable="false"
>
  {#if stack}<path class="back" d={path.outline} transform="translate(0 2.5)" />{/if}
  <path d={path.outline} transform={lift} stroke-dasharray={dashes} />
  {#if stale}
    <pattern id={hatch} width="3" height="3" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
      <path d="M0 0v3" />
    </pattern>
    <path class="hatch" d={path.outline} style:fill="url(#{hatch})" transform={lift} />
  {/if}
  {#if runs && alert}<path class="tint" d={path.outline} transform={lift} />{/if}
  <path class="line" d={path.inner} transform={lift} />
  {#if logo}
    <path
      class={["logo", { faint: !runs }]}
      d={logo.data}
      transform="{lift} translate(-5.5 -5.5) scale({11 / LOGO_SIDE})"
    />
  {:else}
    <path class={["line glyph", { faint: !runs }]} d={glyph} transform={lift} />
  {/if}
  {#if stale}
    <circle class="clock" cx="7.500" cy="-7" r="3.6" />
    <path class="line" d="M7.5 -9v2l1.4 .9" />
  {:else if runState === "paused"}
    <circle cx="7.500" cy="6.500" r="4.2" />
    <path class="bars" d="M6.2 4.500v4M8.8 4.500v4" />
  {/if}
</svg>

<style>
  path {
    fill: var(--surface);
    stroke: currentColor;
    stroke-width: 1.6;
    stroke-linejoin: round;
    stroke-linecap: round;
  }

  .back {
    stroke-opacity: 0.55;
  }

  .tint {
    fill: currentColor;
    fill-opacity: 0.14;
    stroke: none;
  }

  .hatch {
    opacity: 0.5;
    stroke: none;
  }

  .line {
    fill: none;
  }

  .glyph {
    stroke-width: 1.1;
  }

  .logo {
    fill: var(--muted);
    stroke: none;
  }

  .faint {
    opacity: 0.5;
  }

  circle {
    fill: currentColor;
  }

  .clock {
    fill: var(--surface);
    stroke: currentColor;
    stroke-width: 1.2;
  }

  .bars {
    stroke: var(--surface);
    stroke-width: 1.5;
    stroke-linecap: butt;
  }
</style>
