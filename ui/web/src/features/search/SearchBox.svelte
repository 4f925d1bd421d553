<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { isComposing } from "../../core/browser/composition";
  import { strings } from "../../core/strings";
  import { QUERY_CHARS_MAX } from "../../core/model/url";
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import SearchHints from "./SearchHints.svelte";
  import SearchResult from "./SearchResult.svelte";

  interface Props {
    session: Session;
    account: Account;
  }
  let { session, account }: Props = $props();

  let input = $state<HTMLInputElement>();
  let hints = $state<{ press(event: KeyboardEvent): boolean }>();
  let isOpen = $state(false);
  /** Id of the chosen hint. */
  let active = $state("");
  const query = $derived(session.state.view.query);

  /** The search for which Enter was pressed. Its result can arrive later. */
  let submitted = $state<string | null>(null);

  $effect(() => {
    const { search, view } = session.state;
    if (submitted === null || search.result?.query.trim() !== submitted.trim()) return;
    submitted = null;
    const [id, other] = search.result.matches.keys();
    if (id !== undefined && other === undefined) session.go.open({ topologyId: view.topologyId, id }, true);
  });

  function onkeydown(event: KeyboardEvent): void {
    if (isComposing(event)) return;
    if (hints?.press(event)) return event.preventDefault();
    submitted = event.key === "Enter" ? query : null;
    if (event.key === "Enter") isOpen = false;
    if (event.key !== "Escape") return;
    event.stopPropagation();
    if (query === "") input?.blur();
    else session.go.setQuery("");
  }

  /** The hints stay open while their button has the focus. */
  function followFocus(focused: EventTarget | null): void {
    isOpen = focused instanceof Element && focused.closest("#search, .hints") !== null;
  }
</script>

<div
  class="search"
  role="search"
  onfocusin={({ target }) => followFocus(target)}
  onfocusout={({ relatedTarget }) => followFocus(relatedTarget)}
>
  <Icon name="search" size={15} />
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
      session.go.setQuery(event.currentTarget.value);
    }}
    {onkeydown}
  />
  {#if isOpen}
    <SearchHints bind:this={hints} {session} {account} bind:active ondone={() => (isOpen = false)} />
  {/if}
  {#if session.found}
    <SearchResult {session} found={session.state.view.onlyFound ? session.nodes.size : session.found.size} />
  {:else}
    <kbd aria-hidden="true">/</kbd>
  {/if}
</div>

<style>
  .search {
    --icon-button: 24px;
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

  .search > :global(svg) {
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

  kbd {
    background: var(--surface);
    color: var(--muted);
    padding-block: 0;
    line-height: 18px;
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

    .search > :global(svg) {
      display: none;
    }
  }
</style>
