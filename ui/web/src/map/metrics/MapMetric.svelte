<!-- Fills the nodes of the map by the chosen metric, and explains the scale. -->
<script lang="ts">
  import { keepClear } from "../view/cards";
  import type { MapView } from "../view/map-view";
  import type { Session } from "../../core/session/session";
  import { textAt } from "./legend";
  import { fillOf } from "./scale";
  import { metricStrings } from "./strings";

  interface Props {
    session: Session;
    map: MapView;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
  }
  let { session, map, covered }: Props = $props();

  const fill = $derived(fillOf(session.mapNodes.values(), session.shownMetricId));
  const viewpoint = $derived(map.viewpoint);
  const hasGroups = $derived(session.mapNodes.size < session.nodes.size);

  $effect(() => map.setMetric(fill?.levels ?? null));
  $effect(() => {
    const shown = map;
    return () => shown.setMetric(null);
  });
</script>

{#if session.shown.loaded}
  <div
    class="legend card low"
    role="group"
    aria-label={metricStrings.legend}
    style:--covered="{covered}px"
    {@attach keepClear(viewpoint)}
  >
    {#if fill}
      <p>
        <strong>{fill.label}</strong>
        {metricStrings.kinds[fill.scale.kind]}
      </p>
      <ul>
        {#each metricStrings.levels as name, i (name)}
          <li>
            <span class="node" role="img" aria-label={name} style:--level="{50 * i}%"></span>
            {textAt(i / 2, fill)}
          </li>
        {/each}
      </ul>
      {#if hasGroups && covered === 0}<p class="groups">{metricStrings.highest}</p>{/if}
    {:else}
      <p>{metricStrings.noValues}</p>
    {/if}
  </div>
{/if}

<style>
  .legend {
    position: absolute;
    inset-block-end: 52px;
    inset-inline-end: calc(12px + var(--covered));
    display: grid;
    gap: 5px;
    max-inline-size: calc(100% - 28px - var(--covered));
    padding: 8px 12px;
    border-radius: var(--radius);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
    pointer-events: none;
  }

  p,
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 6px;
  }

  p {
    color: var(--muted);
  }

  strong {
    color: var(--text);
  }

  ul {
    column-gap: 14px;
  }

  li {
    display: flex;
    align-items: center;
    gap: 5px;
  }

  .node {
    inline-size: 16px;
    block-size: 16px;
    border: 1.5px solid var(--off);
    border-radius: 50%;
    background: linear-gradient(
      to top,
      color-mix(in srgb, var(--off) 45%, transparent) var(--level),
      transparent 0
    );
  }

  .groups {
    font-size: 11px;
  }

  /* The tools fill the bottom of a narrow map. */
  @media (width < 760px) {
    .legend {
      inset-block: 52px auto;
      inset-inline: 16px auto;
      padding-block: 5px;
      gap: 2px;
    }

    .groups {
      display: none;
    }
  }
</style>
