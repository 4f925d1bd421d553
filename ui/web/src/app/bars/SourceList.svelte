<script lang="ts">
  import { formatPercent } from "../../core/format";
  import type { Probe } from "../../core/protocol/protocol";
  import { isDisabled } from "../../core/protocol/sources";
  import { viewStrings } from "../../core/view-strings";

  let { probes }: { probes: readonly Probe[] } = $props();
</script>

<h2>{viewStrings.sourcesTitle}</h2>
{#each probes as probe (probe.id)}
  <h3>{probe.hostname} <span class="minor">{probe.version}</span></h3>
  <ul>
    {#each probe.sources.filter(({ mode }) => mode !== "absent") as source (source.name)}
      <li>
        <span class="state-dot {source.state}" aria-hidden="true"></span>
        <b>{source.name}</b>
        <span class="minor">
          {viewStrings.sourceStates[source.state]}{source.mode === "" ? "" : `, ${source.mode}`}
        </span>
        <span class="cost minor">
          {#if source.lost > 0}<span class="lost">{viewStrings.sourceLost(source.lost)}</span>{/if}
          {source.cpuPercent > 0 ? viewStrings.sourceCost(formatPercent(source.cpuPercent)) : ""}
        </span>
        {#if source.reason !== ""}<span class={["reason", { quiet: isDisabled(source) }]}>
            {source.reason}
          </span>{/if}
      </li>
    {/each}
  </ul>
{/each}

<style>
  .state-dot.ok {
    background: var(--ok);
  }

  .state-dot.degraded {
    background: var(--warn);
  }

  h3 {
    margin: 12px 0 4px;
    font-size: 12px;
    font-weight: 550;
  }

  ul {
    display: grid;
    gap: 2px;
  }

  li {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px;
    padding: 3px 0;
  }

  li b {
    font-weight: 500;
  }

  .cost {
    margin-inline-start: auto;
  }

  .lost {
    margin-inline-end: 4px;
    color: var(--warn);
  }

  .reason {
    flex-basis: 100%;
    padding-inline-start: 16px;
    color: var(--warn);
    font-size: 12px;
    overflow-wrap: anywhere;
  }

  .quiet {
    color: var(--muted);
  }
</style>
