<script lang="ts">
  import { onMount } from "svelte";
  import type { Account } from "../account/account.svelte";
  import type { Panes } from "../control/panes.svelte";
  import type { Session } from "../../core/session/session";
  import { strings } from "../../core/strings";
  import { viewStrings } from "../../core/view-strings";
  import IconButton from "../../core/kit/IconButton.svelte";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { formatMoment } from "../../core/times";
  import DifferenceLines from "../problems/DifferenceLines.svelte";
  import ChangeList from "./ChangeList.svelte";
  import DestinationList from "./DestinationList.svelte";
  import type { Inquiry } from "./inquiry.svelte";
  import { QUERIES, TABS, type Period, type Tab } from "./queries";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    tab: Tab;
    period: Period;
    /** The query of the open tab. */
    changes: Inquiry;
    /** The current time by the peer's clock. */
    nowMs: number;
    /** Width in pixels that the details panel covers at the right. */
    covered: number;
    onclose: () => void;
  }
  let { session, account, panes, tab, period, changes, nowMs, covered, onclose }: Props = $props();

  const periods = $derived(
    QUERIES[tab].periods.map((value) => ({ value, label: changeStrings.periods[value] })),
  );

  const differences = $derived(changes.report?.differences ?? []);

  const buttonOf = (one: Tab): HTMLElement | null => document.getElementById(`changes-tab-${one}`);

  // Moves the focus into the panel if the user opened it with its button, but not if the URL of the page opened it.
  onMount(() => {
    if (document.activeElement?.id === "changes-button") buttonOf(tab)?.focus();
  });
  $effect(() => buttonOf(tab)?.scrollIntoView({ block: "nearest", inline: "nearest" }));

  function onkeydown(event: KeyboardEvent): void {
    const index = TABS.indexOf(tab);
    const place = { ArrowLeft: index - 1, ArrowRight: (index + 1) % TABS.length, Home: 0, End: -1 }[
      event.key
    ];
    const next = place === undefined || event.altKey ? undefined : TABS.at(place);
    if (!next) return;
    event.preventDefault();
    session.go.setPanel("changes", next);
    buttonOf(next)?.focus();
  }
</script>

<section class="dock" id="changes" aria-label={viewStrings.changes} style:padding-inline-end="{covered}px">
  <h2 class="hidden-visually">{viewStrings.changes}</h2>
  <header>
    <div class="tabs" role="tablist" aria-label={changeStrings.tabsLabel}>
      {#each TABS as one (one)}
        <button
          type="button"
          role="tab"
          id="changes-tab-{one}"
          aria-selected={one === tab}
          aria-controls="changes-body"
          tabindex={one === tab ? 0 : -1}
          onclick={() => session.go.setPanel("changes", one)}
          {onkeydown}
        >
          {changeStrings.tabs[one]}
        </button>
      {/each}
    </div>
    <div class="period minor">
      <span aria-hidden="true">{changeStrings.periodLabel}</span>
      <SegmentedControl
        label={changeStrings.periodLabel}
        choices={periods}
        chosen={[period]}
        onchoose={(value) => session.go.setPeriod(value)}
      />
    </div>
    <IconButton icon="close" label={strings.close} keys="esc" onclick={onclose} />
  </header>
  {#key tab}
    <div
      id="changes-body"
      class="body scroll"
      tabindex="0"
      role="tabpanel"
      aria-labelledby="changes-tab-{tab}"
    >
      {#if tab === "changes"}
        {#if differences.length > 0}
          <h3>{changeStrings.differences}</h3>
          <DifferenceLines
            {session}
            {account}
            {panes}
            {differences}
            when={(atMs) => formatMoment(atMs, nowMs)}
          />
        {/if}
        <ChangeList {session} {period} {nowMs} inquiry={changes} />
      {:else}
        <DestinationList {session} {period} {nowMs} inquiry={changes} />
      {/if}
    </div>
  {/key}
</section>

<style>
  /* The height does not depend on the rows, so that the map does not move when a response arrives. */
  section {
    block-size: min(40vh, 420px);
    max-block-size: 100%;
    container-type: inline-size;
  }

  header {
    display: flex;
    align-items: center;
    gap: 0 10px;
    padding-inline: 7px 10px;
    border-block-end: 1px solid var(--line);
  }

  .tabs {
    display: flex;
    flex: 1;
    min-inline-size: 0;
    overflow-x: auto;
    scrollbar-width: none;
  }

  [role="tab"] {
    display: flex;
    align-items: center;
    block-size: 42px;
    padding-inline: 11px;
    color: var(--muted);
    font-weight: 500;
    white-space: nowrap;
    outline-offset: -4px;
  }

  [role="tab"]:hover {
    color: var(--text);
  }

  [role="tab"][aria-selected="true"] {
    background: linear-gradient(var(--accent) 0 0) bottom / calc(100% - 16px) 2px no-repeat;
    color: var(--text);
  }

  .period {
    display: flex;
    align-items: center;
    gap: 8px;
  }

  h3 {
    margin: 0;
    padding-block: 10px 6px;
    font-size: inherit;
    font-weight: 550;
  }

  .body {
    position: relative;
    padding: 0 18px 12px;
    overscroll-behavior: contain;
  }

  @media (width < 760px) {
    section {
      block-size: 50vh;
    }
  }

  /* The tabs need a whole row. */
  @container (width < 760px) {
    header {
      flex-wrap: wrap;
      padding-inline: 4px;
    }

    .tabs {
      flex-basis: 100%;
    }

    [role="tab"] {
      padding-inline: 4px;
      font-size: 12px;
    }

    [role="tab"][aria-selected="true"] {
      background-size: calc(100% - 8px) 2px;
    }

    .period {
      padding-inline-start: 6px;
    }

    header > :global(.icon-button) {
      margin: 5px 0 5px auto;
    }

    .body {
      padding-inline: 10px;
    }
  }
</style>
