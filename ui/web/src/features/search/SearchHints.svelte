<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { sentence } from "../../core/format";
  import type { SearchField } from "../../core/protocol/search";
  import { suggest } from "./suggestions";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";
  import Outdated from "../../core/kit/Outdated.svelte";
  import Prose from "../../core/kit/Prose.svelte";

  interface Props {
    session: Session;
    account: Account;
    /** Id of the chosen hint for `aria-activedescendant`. Empty if none is chosen. */
    active: string;
    /** Called when the user has chosen a node. */
    ondone: () => void;
  }
  let { session, account, active = $bindable(), ondone }: Props = $props();

  /** Maximum number of found nodes in the list. */
  const NODES_MAX = 6;

  interface Hint {
    id: string;
    label: string;
    description: string;
    choose: () => void;
    /** Only nodes have this. */
    focus?: () => void;
  }

  let fields = $state.raw<readonly SearchField[]>([]);
  let chosen = $state(-1);

  const query = $derived(session.state.view.query);
  const { result, problem } = $derived(session.state.search);
  const suggestions = $derived(
    suggest(query, fields).map((one, i): Hint => ({
      ...one,
      id: `suggestion-${i}`,
      choose: () => session.go.setQuery(one.query),
    })),
  );
  const found = $derived.by(() => {
    const hints: Hint[] = [];
    const isNamed = ([id]: [string, unknown]): number =>
      Number(session.nodes.get(id)?.label.includes(query.trim()) ?? 0);
    for (const [id, reasons] of [...(result?.matches ?? [])].sort((a, b) => isNamed(b) - isNamed(a))) {
      const node = session.nodes.get(id);
      if (hints.length === NODES_MAX) break;
      if (!node) continue;
      const choose = (): void => {
        session.go.choose(id);
        ondone();
      };
      const focus = (): void => {
        session.go.focusOn({ topologyId: session.shown.view.topologyId, id });
        ondone();
      };
      hints.push({
        id: `found-${hints.length}`,
        label: node.label,
        description: reasons.join(", "),
        choose,
        focus,
      });
    }
    return hints;
  });
  const hints = $derived([...suggestions, ...found]);

  $effect(() => {
    const off = new AbortController();
    void session.requests.searchFields(off.signal).then((known) => {
      // An aborted request has no fields. The suggestions would disappear until the next response.
      if (!off.signal.aborted) fields = known;
    });
    return () => off.abort();
  });
  $effect(() => {
    void query;
    chosen = -1;
  });
  $effect(() => {
    active = hints[chosen]?.id ?? "";
  });

  /** Handles a key of the search box. Returns whether the key was for the list. */
  export function press({ key, shiftKey }: KeyboardEvent): boolean {
    const count = hints.length + 1; // -1 is the search box itself
    if (key === "ArrowDown") chosen = ((chosen + 2) % count) - 1;
    else if (key === "ArrowUp") chosen = ((chosen + count) % count) - 1;
    else if (key === "Enter" && shiftKey && found.length > 0) (hints[chosen] ?? found[0])?.focus?.();
    else if (key === "Enter" && hints[chosen]) hints[chosen]?.choose();
    else return false;
    return true;
  }
</script>

{#snippet group(label: string, options: readonly Hint[])}
  {#if options.length > 0}
    <ul role="group" aria-label={label}>
      {#each options as hint (hint.id)}
        <!-- svelte-ignore a11y_click_events_have_key_events (the search box handles the keys) -->
        <li
          id={hint.id}
          role="option"
          aria-selected={hint.id === active}
          title={hint.description}
          onclick={({ target }) => ((target as Element).closest(".focus") ? hint.focus?.() : hint.choose())}
        >
          <span class="label truncate">{hint.label}</span><span class="description minor truncate">
            {hint.description}
          </span>
          <!-- An option cannot contain a button. Shift+Enter does the same. -->
          {#if hint.focus}<span
              class="focus link"
              aria-hidden="true"
              title="{viewStrings.focusHint} (Shift+Enter)"
            >
              {viewStrings.focusOn}
            </span>{/if}
        </li>
      {/each}
    </ul>
  {/if}
{/snippet}

<!-- The search box keeps the focus while the user clicks. -->
<!-- svelte-ignore a11y_no_static_element_interactions -->
<div class="hints card" onmousedown={(event) => event.preventDefault()}>
  {#if problem !== ""}<p role="alert"><Prose text={sentence(problem)} /></p>{/if}
  <div id="search-hints" role="listbox" aria-label={viewStrings.searchHints}>
    {@render group(viewStrings.searchContinue, suggestions)}
    {@render group(viewStrings.searchNodes, found)}
  </div>
  {#if result?.isCondition && result.query.trim() === query.trim()}
    {#await import("../alerts/AddAlertButton.svelte") then { default: AddAlertButton }}
      <AddAlertButton writer={{ session, account }} {query} {ondone} />
    {:catch}
      <Outdated />
    {/await}
  {/if}
</div>

<style>
  .hints {
    position: absolute;
    inset: calc(100% + 6px) 0 auto;
    z-index: 5;
    min-inline-size: min(360px, 85vw);
    padding: 4px;
    border-radius: var(--radius);
    font-size: 12px;
  }

  .hints:not(:has(li, :global(p))) {
    display: none;
  }

  p {
    padding: 6px 8px;
    color: var(--warn);
  }

  ul + ul {
    margin-block-start: 4px;
    padding-block-start: 4px;
    border-block-start: 1px solid var(--line);
  }

  li {
    display: flex;
    gap: 10px;
    padding: 4px 8px;
    border-radius: var(--radius-s);
    cursor: pointer;
  }

  li:hover,
  li[aria-selected="true"] {
    background: var(--hover);
  }

  .label {
    flex: none;
    max-inline-size: 60%;
  }

  .description {
    flex: 1;
    text-align: end;
  }
</style>
