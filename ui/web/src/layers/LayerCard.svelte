<script lang="ts">
  import type { Snippet } from "svelte";
  import { keepClear } from "../scene/cards";
  import type { Viewpoint } from "../scene/viewpoint";
  import { strings } from "../strings";
  import Icon from "../kit/Icon.svelte";
  import IconButton from "../kit/IconButton.svelte";
  import type { Layer } from "./choice";
  import { linesOf } from "./legend";
  import type { Group } from "./sharing";
  import { layerStrings } from "./strings";

  interface Props {
    viewpoint: Viewpoint;
    layer: Layer;
    groups: readonly Group[];
    notes: readonly string[];
    onclose: () => void;
    /** The list of the groups. */
    children: Snippet;
  }
  let { viewpoint, layer, groups, notes, onclose, children }: Props = $props();

  let pageWidth = $state(innerWidth);
  const isNarrow = $derived(pageWidth < 760);
  /** On a narrow screen the list would cover much of the map, so it is closed at first. */
  let isOpen = $derived(!isNarrow);

  const { name } = $derived(layerStrings.layers[layer]);
</script>

<svelte:window bind:innerWidth={pageWidth} />

<section class="card low" aria-label={name} {@attach keepClear(viewpoint)}>
  <header>
    <button type="button" class="title" aria-expanded={isOpen} onclick={() => (isOpen = !isOpen)}>
      {name}{#if groups.length > 0}<span>{groups.length}</span>{/if}
      <Icon name={isOpen ? "chevron" : "up"} size={12} />
    </button>
    <IconButton icon="close" label={strings.close} size={14} class="not-on-screens" onclick={onclose} />
  </header>
  {#if isOpen}{@render children()}{/if}
  <div role="status">
    {#each notes as note (note)}<p>{note}</p>{/each}
  </div>
  {#if groups.length > 0}
    <p class="legend">
      {#each linesOf(groups) as line (line)}<span><i class={line}></i>{layerStrings.legend[line]}</span
        >{/each}
    </p>
  {/if}
</section>

<style>
  section {
    position: absolute;
    inset-block-end: 54px;
    inset-inline-start: 16px;
    display: flex;
    flex-direction: column;
    inline-size: min(284px, 100% - 84px);
    max-block-size: min(420px, 50%);
    font-size: 12px;
  }

  header {
    display: flex;
    padding: 2px 4px 0;
  }

  .title {
    display: flex;
    flex: 1;
    align-items: center;
    gap: 6px;
    padding-inline: 8px;
    border-radius: var(--radius-s);
    font-size: 13px;
    font-weight: 600;
  }

  .title span {
    color: var(--muted);
    font-weight: 400;
  }

  p {
    padding: 2px 12px 9px;
    color: var(--muted);
  }

  .legend {
    display: flex;
    flex-wrap: wrap;
    gap: 0 10px;
    padding-block: 6px 7px;
    border-block-start: 1px solid var(--line);
    font-size: 11px;
  }

  i {
    display: inline-block;
    inline-size: 16px;
    margin-inline-end: 5px;
    border-block-start: 2px solid;
    vertical-align: middle;
  }

  .mayTalk {
    border-block-start-style: dashed;
  }

  .namespace {
    border-block-start: 5px double;
  }

  .reads {
    border-block-start-style: dotted;
  }

  @media (width < 760px) {
    section {
      max-block-size: 35%;
    }
  }
</style>
