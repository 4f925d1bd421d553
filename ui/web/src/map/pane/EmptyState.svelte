<script lang="ts">
  import { viewStrings } from "../../core/view-strings";
  import { disabledSources, sourceProblems } from "../../core/protocol/sources";
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import Prose from "../../core/kit/Prose.svelte";

  interface Props {
    session: Session;
    /** Whether a service hosts the page. */
    isHosted: boolean;
    /** Width in pixels that a panel covers at the right. */
    covered: number;
  }
  let { session, isHosted, covered }: Props = $props();

  const name = $derived(session.title || session.state.view.topologyId);
  const probes = $derived(session.state.probes ?? []);
  /** A service observes no host itself, so it can have none. */
  const needsHost = $derived(isHosted && session.state.probes?.length === 0);
  const problems = $derived(sourceProblems(probes));
  const disabled = $derived(disabledSources(probes));
  const absence = $derived(session.past?.absence);
  const hidden = $derived(session.topology?.filteredCount ?? 0);
</script>

<div class="free" style:padding-inline-end="{covered}px">
  <div class="empty card" role="status">
    <span class="mark"><Icon name={absence ? "clock" : "map"} size={26} /></span>
    {#if absence}
      <h2>{absence.title}</h2>
      <p>{absence.text}</p>
    {:else}
      <h2>{needsHost ? viewStrings.noHostTitle : viewStrings.emptyTitle(name)}</h2>
      {#if session.hiddenCount > 0}
        <p>{viewStrings.emptySearch(session.hiddenCount)}</p>
        <button type="button" class="button" onclick={() => session.go.setOnlyFound(false)}>
          {viewStrings.showAll}
        </button>
      {/if}
      {#if needsHost}
        <p><Prose text={viewStrings.noHostHow} /></p>
        <p>{viewStrings.noHostToken}</p>
      {:else if probes.length === 0}
        <p>{viewStrings.emptyNoProbes}</p>
      {/if}
      {#if hidden > 0}<p>{viewStrings.emptyHidden(hidden)}</p>{/if}
      {#if problems.length > 0}
        <ul>
          {#each problems as { probe, source } (`${probe.id} ${source.name}`)}
            <li class="notice caution">
              <Icon name="warn" size={14} />
              <span>
                {viewStrings.sourceProblem(
                  source.name,
                  viewStrings.sourceStates[source.state],
                  source.reason,
                )}
                <span class="host">{viewStrings.emptyOn(probe.hostname)}</span>
              </span>
            </li>
          {/each}
        </ul>
      {:else if disabled.length > 0}
        {#each disabled as { probe, source } (`${probe.id} ${source.name}`)}
          <p>
            {viewStrings.sourceProblem(source.name, viewStrings.sourceStates[source.state], source.reason)}
          </p>
        {/each}
      {:else if probes.length > 0 && hidden + session.hiddenCount === 0}
        <p>{viewStrings.emptyQuiet(name)}</p>
        <p>{viewStrings.emptyEdges}</p>
      {/if}
    {/if}
  </div>
</div>

<style>
  .free {
    position: absolute;
    inset: 0;
    display: grid;
    place-items: center;
    pointer-events: none;
  }

  .empty {
    pointer-events: auto;
    max-inline-size: min(460px, 90%);
    padding: 28px 32px;
    text-align: center;
  }

  .mark {
    display: inline-grid;
    place-items: center;
    inline-size: 48px;
    block-size: 48px;
    border-radius: var(--radius-l);
    background: var(--surface-2);
    color: var(--muted);
  }

  h2 {
    margin: 14px 0 6px;
    font-size: 15px;
  }

  p {
    margin: 4px 0;
    color: var(--muted);
  }

  ul {
    display: grid;
    gap: 6px;
    margin: 14px 0 0;
    text-align: start;
  }

  .host {
    color: var(--muted);
  }
</style>
