<script lang="ts">
  import { isComposing } from "../../commands/keyboard.svelte";
  import { paneStrings } from "../strings";
  import Icon from "../../kit/Icon.svelte";
  import type { Found } from "./line-view";

  interface Props {
    /** Result of the search. `null` if nothing is searched. */
    found: Found | null;
    onlyFound: boolean;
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
{#if found}
  <span class="minor" role="status">{paneStrings.lineFound(found.current, found.lines)}</span>
  <button
    type="button"
    class="icon-button"
    aria-label={paneStrings.linePrevious}
    title="{paneStrings.linePrevious} ({keys[0]})"
    onclick={() => ongo(-1)}><Icon name="up" size={14} /></button
  >
  <button
    type="button"
    class="icon-button"
    aria-label={paneStrings.lineNext}
    title="{paneStrings.lineNext} ({keys[1]})"
    onclick={() => ongo(1)}><Icon name="chevron" size={14} /></button
  >
  <button
    type="button"
    class="icon-button"
    aria-pressed={onlyFound}
    aria-label={paneStrings.lineOnlyFound}
    title={paneStrings.lineOnlyFound}
    onclick={() => (onlyFound = !onlyFound)}><Icon name="filter" size={14} /></button
  >
{/if}
<button
  type="button"
  class="icon-button"
  aria-pressed={isWrapped}
  aria-label={paneStrings.wrap}
  title={paneStrings.wrap}
  onclick={() => (isWrapped = !isWrapped)}><Icon name="wrap" size={15} /></button
>

<style>
  .field {
    flex: 0 1 130px;
    min-inline-size: 70px;
    block-size: 24px;
  }

  span {
    padding-inline: 6px;
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
</style>
