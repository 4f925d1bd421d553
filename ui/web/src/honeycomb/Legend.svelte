<!-- Explains the colours of the cells, and counts the cells of each kind. -->
<script lang="ts">
  import { formatMetric } from "../model/format";
  import { metricOf } from "../model/metrics";
  import type { NodeSummary } from "../model/protocol";
  import { alertOf } from "../model/status";
  import { stateOf, type CellState, type Look, type Looks } from "./looks";
  import type { Scale } from "./scale";
  import { combStrings as words } from "./strings";

  interface Props {
    nodes: readonly NodeSummary[];
    looks: Looks;
    /** `null` if the colours show the state. */
    metric: { id: string; label: string; format: string; scale: Scale } | null;
  }
  let { nodes, looks, metric }: Props = $props();

  const STATES: readonly CellState[] = ["running", "stopped", "silent"];

  const limits = $derived(metric?.scale.limits.map((limit) => formatMetric(metric.format, limit)) ?? []);
  const kinds = $derived.by((): { name: string; look: Look; count: number }[] => {
    if (metric) {
      const count = nodes.filter((node) => !metricOf(node, metric.id)).length;
      return [{ name: words.noValue, look: looks.noValue, count }];
    }
    const states = nodes.map(stateOf);
    return STATES.map((state) => ({
      name: words.states[state],
      look: looks.states[state],
      count: states.filter((one) => one === state).length,
    }));
  });

  function rangeOf(step: number): string {
    const [low, high] = [limits[step - 1], limits[step]];
    return low && high ? words.between(low, high) : low ? words.from(low) : words.below(high ?? "");
  }
</script>

<div class="legend minor" role="group" aria-label={words.legend}>
  {#if metric}
    <div class="scale">
      <b>{metric.label}</b>
      {#each looks.steps as { fill }, step (step)}
        <span class="step" role="img" aria-label={rangeOf(step)} title={rangeOf(step)} style:--fill={fill}
          ><span>{limits[step - 1] ?? ""}</span></span
        >
      {/each}
    </div>
  {/if}
  {#each kinds as { name, look, count } (name)}
    <p>
      <svg viewBox="-8 -8 16 16" aria-hidden="true"
        ><path
          d="M0-7l6 3.500v7L0 7l-6-3.500v-7z"
          fill={look.fill || "none"}
          class:hollow={!look.fill}
        /></svg
      >{name} <b>{count}</b>
    </p>
  {/each}
  {#each ["warn", "danger"] as const as alert (alert)}<p>
      <svg viewBox="-8 -8 16 16" aria-hidden="true"
        ><path
          style:fill="var(--{alert})"
          fill-rule="evenodd"
          d="M0-7l7.500 13h-15zM-.7-2.500v4.500h1.400v-4.500zM-.7 3v1.400h1.400V3z"
        /></svg
      >{words.states[alert]} <b>{nodes.filter((node) => alertOf(node) === alert).length}</b>
    </p>{/each}
</div>

<style>
  .legend {
    display: flex;
    flex: none;
    flex-wrap: wrap;
    align-content: center;
    align-items: center;
    gap: 2px 18px;
    /* The height is the same for all colourings, so that the cells stay where they are. */
    min-block-size: 42px;
    padding: 4px 16px;
    border-block-start: 1px solid var(--line);
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  b {
    color: var(--text);
    font-weight: 550;
  }

  p,
  .scale {
    display: flex;
    align-items: center;
  }

  p {
    gap: 5px;
  }

  svg {
    inline-size: 15px;
    block-size: 15px;
  }

  .hollow {
    stroke: var(--off);
  }

  .scale {
    flex: 0 1 440px;
    min-inline-size: 0;
  }

  .scale b {
    margin-inline-end: 10px;
  }

  .step {
    flex: 1;
    min-inline-size: 0;
    border-block-start: 10px solid var(--fill);
    font-size: 11px;
    block-size: 27px;
  }

  /* Each number stands below the border between two colours. */
  .step span {
    display: inline-block;
    translate: -50% 1px;
  }

  @media (width < 760px) {
    .legend {
      min-block-size: 58px;
    }

    .step {
      font-size: 10px;
    }
  }
</style>
