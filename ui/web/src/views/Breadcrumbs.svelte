<!-- Says which part of the topology the map shows, and leads back to the whole. -->
<script lang="ts">
  import Icon from "../kit/Icon.svelte";
  import { parse } from "../model/overview";
  import type { Session } from "../session";
  import { viewStrings } from "./strings";

  let { session }: { session: Session } = $props();

  const { focus, inside } = $derived(session.shown.view);
  const centre = $derived(session.nodes.get(focus)?.label);
  const steps = $derived([
    { label: viewStrings.wholeMap, focus: "", inside: [] },
    ...(focus === "" ? [] : [{ label: viewStrings.focusedOn(centre), focus, inside: [] }]),
    ...inside.map((part, i) => ({ label: parse(part).title, focus, inside: inside.slice(0, i + 1) })),
  ]);
</script>

<div class="on-map not-in-kiosk" role="navigation" aria-label={viewStrings.breadcrumbs}>
  {#each steps.slice(0, -1) as { label, ...part }, i (i)}
    <button type="button" class="link" onclick={() => session.go.leaveTo(part)}>
      {#if i === 0}<Icon name="back" size={13} />{/if}{label}
    </button>
    <span class="minor" aria-hidden="true">/</span>
  {/each}
  <b class="truncate" aria-current="location">{steps.at(-1)?.label}</b>
</div>

<style>
  div {
    position: absolute;
    inset-block-start: 8px;
    inset-inline-start: 16px;
    max-inline-size: calc(100% - 32px);
  }

  button {
    display: inline-flex;
    flex: none;
    align-items: center;
    gap: 2px;
    min-block-size: 24px;
  }
</style>
