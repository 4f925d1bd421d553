<!-- Says which part of the topology the map shows, and leads back to the whole. -->
<script lang="ts">
  import Icon from "../../core/kit/Icon.svelte";
  import { nameOf } from "../../core/overview/overview";
  import { keepClear } from "../view/cards";
  import type { Viewpoint } from "../view/viewpoint";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";

  let { session, viewpoint }: { session: Session; viewpoint: Viewpoint } = $props();

  const { focus, inside } = $derived(session.shown.view);
  const [centre = ""] = $derived(session.centres);
  const steps = $derived([
    { label: viewStrings.wholeMap, focus: "", inside: [] },
    ...(focus === ""
      ? []
      : [{ label: viewStrings.focusedOn(session.mapNodes.get(centre)?.label), focus, inside: [] }]),
    ...inside.map((part, i) => ({ label: nameOf(part), focus, inside: inside.slice(0, i + 1) })),
  ]);
</script>

<div class="card low" role="navigation" aria-label={viewStrings.breadcrumbs} {@attach keepClear(viewpoint)}>
  {#each steps.slice(0, -1) as { label, ...part }, i (i)}
    <button type="button" class="link" onclick={() => session.go.leaveTo(part)}>
      {#if i === 0}<Icon name="back" size={13} />{/if}{label}
    </button>
    <span class="minor" aria-hidden="true">/</span>
  {/each}
  <b class="truncate" aria-current="location">{steps.at(-1)?.label}</b>
  {#if session.mapNodes.size === 0 && inside.length > 0}<span class="minor">
      {viewStrings.emptyGroup}
    </span>{/if}
</div>

<style>
  div {
    position: absolute;
    inset-block-start: calc(var(--problem-row, 0px) + 8px);
    inset-inline-start: 12px;
    display: flex;
    align-items: center;
    gap: 8px;
    max-inline-size: calc(100% - 24px);
    padding: 3px 12px 3px 8px;
    border-radius: var(--radius);
  }

  button {
    display: inline-flex;
    flex: none;
    align-items: center;
    gap: 2px;
    min-block-size: 24px;
  }
</style>
