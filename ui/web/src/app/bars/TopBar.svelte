<script lang="ts">
  import type { CommandContext } from "../../features/commands/command";
  import Icon from "../../core/kit/Icon.svelte";
  import SharePopover from "../../features/share/SharePopover.svelte";
  import { strings } from "../../core/strings";
  import MainMenu from "./MainMenu.svelte";
  import SearchBox from "../../features/search/SearchBox.svelte";
  import { viewStrings } from "../../core/view-strings";
  import ViewMenu from "./ViewMenu.svelte";

  interface Props {
    context: CommandContext;
    onhelp: () => void;
  }
  let { context, onhelp }: Props = $props();

  const { session, account } = $derived(context);
  const shown = $derived(
    session.topologies.filter(
      (main) =>
        // After a logout, the session still has the last list of topologies, but the page must not show it.
        !account.isShutOut &&
        (!main.hideIfEmpty || main.nodeCount > 0 || main.filteredCount > 0 || main.id === session.family?.id),
    ),
  );
</script>

<header class={{ crowded: shown.length > 4 }}>
  <div class="brand">
    <img src="./logo.svg" alt="" width="24" height="24" />
    <h1>{strings.appName}</h1>
    {#if session.isDemo}<b class="pill caution" title={viewStrings.demoHint}>{viewStrings.demo}</b>{/if}
  </div>
  <nav aria-label={strings.nav}>
    {#each shown as main (main.id)}
      <button
        type="button"
        aria-current={main.id === session.family?.id ? "page" : undefined}
        onclick={() => session.go.openTab(main.id)}
      >
        {main.name}<span class="count">{session.countOf(main)}</span>
      </button>
    {/each}
  </nav>
  {#if !account.isShutOut}
    <SearchBox {session} account={context.account} />
    <ViewMenu {context} />
    {#if session.hasChanges}
      <button
        type="button"
        id="changes-button"
        class="bar-button"
        title={viewStrings.changesHint}
        aria-expanded={session.changesOpen}
        onclick={() => session.go.setPanel(session.changesOpen ? "" : "changes")}
      >
        <Icon name="changes" size={15} />
        <span class="wide-only">{viewStrings.changes}</span>
      </button>
    {/if}
  {/if}
  <MainMenu {context} {onhelp} />
  <SharePopover {context} />
</header>

<style>
  header {
    display: flex;
    align-items: center;
    gap: 0 6px;
    min-inline-size: 0;
    min-block-size: 52px;
    padding-inline: 16px 8px;
    background: var(--surface);
    border-block-end: 1px solid var(--line);
  }

  .brand {
    display: flex;
    align-items: center;
    gap: 9px;
    padding-inline-end: 12px;
  }

  h1 {
    font-size: 15px;
    font-weight: 650;
    letter-spacing: -0.01em;
  }

  nav {
    display: flex;
    flex: 1 0 auto;
    flex-wrap: wrap;
    align-self: stretch;
    gap: 2px;
    min-inline-size: 0;
  }

  nav button {
    position: relative;
    display: flex;
    align-items: center;
    gap: 7px;
    min-block-size: 51px;
    padding-inline: 11px;
    color: var(--muted);
    font-weight: 500;
    white-space: nowrap;
    transition: color var(--quick);
  }

  nav button:hover {
    color: var(--text);
  }

  nav button:focus-visible {
    outline-offset: -4px;
  }

  nav button::after {
    content: "";
    position: absolute;
    inset-inline: 8px;
    inset-block-end: 0;
    block-size: 2px;
    border-radius: 2px 2px 0 0;
    background: var(--accent);
    opacity: 0;
    transition: opacity var(--quick);
  }

  nav button[aria-current] {
    color: var(--text);
  }

  nav button[aria-current]::after {
    opacity: 1;
  }

  .count {
    min-inline-size: 20px;
    padding: 0 6px;
    border-radius: 10px;
    background: var(--surface-2);
    color: var(--muted);
    font-size: 11px;
    font-weight: 500;
    line-height: 18px;
    text-align: center;
    font-variant-numeric: tabular-nums;
  }

  nav button[aria-current] .count {
    background: var(--accent-soft);
    color: var(--accent);
  }

  header > :global(.search) {
    margin-inline-end: 4px;
  }

  /* The bar stays in one row. First the search becomes smaller, then many tabs lose their counts, and then the buttons their texts. */
  @media (width < 1400px) {
    .crowded nav button {
      padding-inline: 7px;
    }

    .crowded nav button:not([aria-current]) .count {
      display: none;
    }
  }

  @media (width < 1200px) {
    header :global(.wide-only) {
      position: absolute;
      inline-size: 1px;
      overflow: hidden;
      clip-path: inset(50%);
    }
  }

  /* On narrow screens the tabs are below the search. */
  @media (width < 1000px) {
    header {
      flex-wrap: wrap;
      padding: 8px 8px 0 12px;
    }

    header > :global(.search) {
      flex: 1 1 0;
    }

    nav {
      order: 1;
      flex-basis: 100%;
    }

    nav button {
      min-block-size: 38px;
    }
  }

  @media (width < 560px) {
    header {
      column-gap: 2px;
    }

    .brand {
      padding-inline-end: 6px;
    }

    .pill {
      padding-inline: 3px;
      font-size: 10px;
    }

    /* The result of a search needs the room. */
    header:has(:global(.found)) .pill {
      display: none;
    }

    h1,
    .brand:has(.pill) img {
      position: absolute;
      clip-path: inset(50%);
    }

    nav button {
      padding-inline: 7px;
    }

    nav button:not([aria-current]) .count {
      display: none;
    }
  }
</style>
