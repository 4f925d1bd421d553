<script lang="ts">
  import { strings } from "../strings";
  import { QUERY_CHARS_MAX } from "../model/url";
  import type { Session } from "../session.svelte";
  import Icon from "./Icon.svelte";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  let input = $state<HTMLInputElement>();
  let hints = $state<{ press(key: string): boolean }>();
  let isOpen = $state(false);
  /** Id of the chosen hint. */
  let active = $state("");
  const query = $derived(session.state.view.query);
  const { onlyFound } = $derived(session.state.view);

  function onkeydown(event: KeyboardEvent): void {
    if (hints?.press(event.key)) return event.preventDefault();
    if (event.key === "Enter") isOpen = false;
    if (event.key !== "Escape") return;
    event.stopPropagation();
    if (query === "") input?.blur();
    else session.setQuery("");
  }
</script>

<div class="search" role="search">
  <span class="icon"><Icon name="search" size={15} /></span>
  <input
    bind:this={input}
    type="text"
    id="search"
    aria-label={strings.searchLabel}
    placeholder={strings.searchPlaceholder}
    maxlength={QUERY_CHARS_MAX}
    spellcheck="false"
    autocomplete="off"
    role="combobox"
    aria-expanded={isOpen}
    aria-controls="search-hints"
    aria-autocomplete="list"
    aria-activedescendant={active === "" ? undefined : active}
    value={query}
    oninput={(event) => {
      isOpen = true;
      session.setQuery(event.currentTarget.value);
    }}
    onfocus={() => (isOpen = true)}
    onblur={() => (isOpen = false)}
    {onkeydown}
  />
  {#if session.found}
    <span class="found" class:none={session.found.size === 0} role="status">
      {strings.searchFound(session.found.size, session.state.nodes.size)}
    </span>
    <button
      type="button"
      aria-label={strings.searchOnlyFound}
      title={strings.searchOnlyFound}
      aria-pressed={onlyFound}
      onclick={() => session.setOnlyFound(!onlyFound)}
    >
      <Icon name="filter" size={13} />
    </button>
    <button type="button" aria-label={strings.searchClear} onclick={() => session.setQuery("")}>
      <Icon name="close" size={13} />
    </button>
  {:else}
    <kbd aria-hidden="true">/</kbd>
  {/if}
  {#if isOpen}
    {#await import("./SearchHints.svelte") then { default: SearchHints }}
      <SearchHints bind:this={hints} {session} bind:active />
    {/await}
  {/if}
</div>

<style>
  .search {
    position: relative;
    display: flex;
    align-items: center;
    gap: 6px;
    flex: 0 1 340px;
    min-inline-size: 110px;
    block-size: 32px;
    padding-inline: 10px 8px;
    border-radius: var(--radius);
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line);
    transition:
      box-shadow var(--quick),
      background var(--quick);
  }

  .search:focus-within {
    background: var(--surface);
    box-shadow:
      inset 0 0 0 1px var(--accent),
      0 0 0 3px var(--accent-soft);
  }

  .icon {
    display: grid;
    color: var(--muted);
  }

  input {
    flex: 1;
    min-inline-size: 0;
    border: 0;
    padding: 0;
    outline: 0;
    background: none;
    text-overflow: ellipsis;
  }

  input::placeholder {
    color: var(--muted);
    opacity: 1;
  }

  .found {
    color: var(--muted);
    font-size: 12px;
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }

  .none {
    color: var(--text);
    font-weight: 600;
  }

  button {
    display: grid;
    place-items: center;
    inline-size: 24px;
    block-size: 24px;
    border-radius: 4px;
    color: var(--muted);
  }

  button:hover {
    background: var(--hover);
    color: var(--text);
  }

  button[aria-pressed="true"] {
    background: var(--accent-soft);
    color: var(--accent);
  }

  kbd {
    padding: 0 6px;
    border-radius: 4px;
    background: var(--surface);
    box-shadow: 0 0 0 1px var(--line);
    color: var(--muted);
    font: 11px/18px var(--mono);
  }

  @media (width < 900px) {
    .search {
      flex: 1;
    }

    kbd {
      display: none;
    }
  }

  @media (width < 560px) {
    .search {
      gap: 2px;
    }

    .icon {
      display: none;
    }
  }
</style>
