<script lang="ts">
  import { strings } from "../strings";
  import type { Account } from "../account.svelte";
  import type { Dialog } from "../commands/keyboard.svelte";
  import type { Session } from "../session";
  import type { Theme } from "../theme.svelte";
  import SearchBox from "./SearchBox.svelte";
  import PageTools from "./PageTools.svelte";

  interface Props {
    session: Session;
    account: Account;
    theme: Theme;
    onopen: (dialog: Dialog) => void;
  }
  let { session, account, theme, onopen }: Props = $props();

  const shown = $derived(
    session.topologies.filter(
      (main) =>
        // After a logout, the session still has the last list of topologies, but the page must not show it.
        !account.isShutOut &&
        (!main.hideIfEmpty || main.nodeCount > 0 || main.filteredCount > 0 || main.id === session.family?.id),
    ),
  );
</script>

<header class:crowded={shown.length > 4} style:--tabs={shown.length}>
  <div class="brand">
    <img src="./logo.svg" alt="" width="24" height="24" />
    <h1>{strings.appName}</h1>
  </div>
  <nav aria-label={strings.nav}>
    {#each shown as main (main.id)}
      <button
        type="button"
        aria-current={main.id === session.family?.id ? "page" : undefined}
        title={strings.tabTitle(main.name, session.countOf(main), main.edgeCount, main.filteredCount)}
        onclick={() => session.go.openTopology(main.id)}
      >
        {main.name}<span class="count">{session.countOf(main)}</span>
      </button>
    {/each}
  </nav>
  {#if !account.isShutOut}<SearchBox {session} />{/if}
  <div class="tools">
    <PageTools {account} {theme} {onopen} />
  </div>
</header>

<style>
  header {
    display: flex;
    align-items: center;
    gap: 0 16px;
    min-inline-size: 0;
    min-block-size: 52px;
    padding-inline: 16px;
    background: var(--surface);
    border-block-end: 1px solid var(--line);
  }

  .brand {
    display: flex;
    align-items: center;
    gap: 9px;
    padding-inline-end: 4px;
  }

  h1 {
    font-size: 15px;
    font-weight: 650;
    letter-spacing: -0.01em;
  }

  nav {
    display: flex;
    flex: 1;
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

  .tools {
    display: flex;
    justify-content: end;
    gap: 2px;
    /* The room for the buttons that are loaded later. */
    min-inline-size: 126px;
  }

  /* On narrow screens the tabs are below the search. */
  @media (width < 900px) {
    header {
      flex-wrap: wrap;
      gap: 0 10px;
      padding: 8px 10px 0;
    }

    nav {
      order: 1;
      flex-basis: 100%;
    }

    nav button {
      min-block-size: 38px;
    }
  }

  /* The tabs stay in one row. First the search becomes smaller, and then many tabs lose their counts. */
  @media (width >= 900px) {
    header > :global(.search) {
      flex-basis: clamp(130px, 100vw - 340px - var(--tabs) * 120px, 340px);
    }
  }

  @media (900px <= width < 1200px) {
    .crowded nav button {
      padding-inline: 4px;
    }

    .crowded .count {
      display: none;
    }
  }

  /* The search needs the room. */
  @media (width < 560px) {
    h1,
    .tools :global(.level) {
      position: absolute;
      clip-path: inset(50%);
    }
  }
</style>
