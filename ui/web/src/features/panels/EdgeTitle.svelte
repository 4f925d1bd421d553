<script lang="ts">
  import type { EdgeEnd } from "../../core/protocol/edge-details";
  import { panelStrings } from "./strings";

  interface Props {
    source: EdgeEnd;
    target: EdgeEnd;
    onopen: (id: string) => void;
  }
  let { source, target, onopen }: Props = $props();

  const minor = $derived(
    [source, target].some(({ labelMinor }) => labelMinor !== "")
      ? panelStrings.edgeName(source.labelMinor || "?", target.labelMinor || "?")
      : "",
  );
</script>

{#snippet end({ id, label, labelMinor }: EdgeEnd)}
  <button
    type="button"
    class="link"
    title={labelMinor === "" ? label : `${label}, ${labelMinor}`}
    onclick={() => onopen(id)}
  >
    {label}
  </button>
{/snippet}

<div>
  <h2>
    {@render end(source)}
    <span aria-hidden="true">→</span><span class="hidden-visually">{panelStrings.edgeTo}</span>
    {@render end(target)}
  </h2>
  {#if minor !== ""}<p class="minor" title={minor}>{minor}</p>{/if}
</div>

<style>
  div {
    flex: 1;
    min-inline-size: 0;
  }

  h2 {
    display: flex;
    flex-wrap: wrap;
    gap: 0 6px;
    font-size: 15px;
    line-height: 20px;
  }

  /* Long names wrap. They are not cut, because the name of a process ends with its pid. */
  h2 .link {
    min-inline-size: 0;
    color: var(--text);
    text-align: start;
    overflow-wrap: anywhere;
  }

  h2 .link:hover {
    color: var(--accent);
  }

  h2 .link:focus-visible {
    outline-offset: -2px;
  }

  span {
    color: var(--muted);
    font-weight: 400;
  }

  p {
    line-height: 16px;
    overflow-wrap: anywhere;
  }
</style>
