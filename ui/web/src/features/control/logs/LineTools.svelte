<script lang="ts">
  import { isComposing } from "../../../core/browser/composition";
  import { paneStrings } from "../strings";
  import IconButton from "../../../core/kit/IconButton.svelte";
  import type { Found } from "./line-view";

  interface Props {
    /** Result of the search. `null` if nothing is searched. */
    found: Found | null;
    /** Missing if the view has only the found lines anyway. */
    onlyFound?: boolean;
    /** Whether the text is a regular expression. Missing if it cannot be one. */
    isPattern?: boolean;
    isWrapped: boolean;
    /** Where the enter key goes: 1 to the next line, -1 to the previous one. With shift, it goes the other way. */
    enterStep: 1 | -1;
    onsearch: (query: string) => void;
    /** Goes to the next found line, or to the previous one if `step` is -1. */
    ongo: (step: 1 | -1) => void;
  }
  let {
    found,
    onlyFound = $bindable(),
    isPattern = $bindable(),
    isWrapped = $bindable(),
    enterStep,
    onsearch,
    ongo,
  }: Props = $props();

  const keys = $derived(enterStep === 1 ? ["shift+enter", "enter"] : ["enter", "shift+enter"]);

  function onkeydown(event: KeyboardEvent & { currentTarget: HTMLInputElement }): void {
    if (isComposing(event)) return;
    if (event.key === "Enter") ongo(event.shiftKey === (enterStep === 1) ? -1 : 1);
    if (event.key !== "Escape") return;
    event.stopPropagation();
    event.currentTarget.value = "";
    onsearch("");
  }
</script>

<input
  type="search"
  class="field"
  aria-label={paneStrings.lineSearch}
  title={paneStrings.lineSearchHint}
  placeholder={paneStrings.lineSearchPlaceholder}
  spellcheck="false"
  autocomplete="off"
  maxlength="200"
  oninput={(event) => onsearch(event.currentTarget.value)}
  {onkeydown}
/>
{#if isPattern !== undefined}
  <button
    type="button"
    class="button pattern"
    aria-label={paneStrings.linePattern}
    title={paneStrings.linePattern}
    aria-pressed={isPattern}
    onclick={() => (isPattern = !isPattern)}
  >
    .*
  </button>
{/if}
{#if found}
  <span class="minor" role="status">{paneStrings.lineFound(found.current, found.lines)}</span>
  <IconButton icon="up" label={paneStrings.linePrevious} keys={keys[0]} size={14} onclick={() => ongo(-1)} />
  <IconButton icon="chevron" label={paneStrings.lineNext} keys={keys[1]} size={14} onclick={() => ongo(1)} />
{/if}
{#if found && onlyFound !== undefined}
  <IconButton
    icon="filter"
    label={paneStrings.lineOnlyFound}
    size={14}
    aria-pressed={onlyFound}
    onclick={() => (onlyFound = !onlyFound)}
  />
{/if}
<IconButton
  icon="wrap"
  label={paneStrings.wrap}
  size={15}
  aria-pressed={isWrapped}
  onclick={() => (isWrapped = !isWrapped)}
/>

<style>
  .field {
    flex: 0 1 130px;
    min-inline-size: 70px;
    block-size: 24px;
  }

  .pattern {
    block-size: 24px;
    min-block-size: 0;
    padding-inline: 5px;
    font-family: var(--mono);
  }

  span {
    padding-inline: 6px;
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }

  @media (pointer: coarse) {
    .pattern {
      min-block-size: 36px;
      min-inline-size: 36px;
    }
  }
</style>
