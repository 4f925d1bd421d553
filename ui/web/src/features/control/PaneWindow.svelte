<script lang="ts">
  import { onMount } from "svelte";
  import { targetOf } from "../../core/model/control";
  import type { Pane, PaneLink } from "./pane";
  import { sentence } from "../../core/format";
  import { parseDetail } from "../../core/protocol/node-details";
  import { detailUrl, request } from "../../core/net/api";
  import { currentToken, onTokenChange } from "../../core/net/token";
  import { strings } from "../../core/strings";
  import { paneStrings } from "./strings";
  import { Theme } from "../../map/appearance/theme.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import PaneContent from "./PaneContent.svelte";
  import { takeOver, type Handover } from "./panes.svelte";

  interface Props {
    /** What this window shows. */
    link: PaneLink;
  }
  let { link }: Props = $props();

  const theme = new Theme();
  let pane = $state.raw<Pane>();
  let handover = $state.raw<Handover | null>(null);
  let problem = $state("");

  onMount(() => {
    void load();
    return onTokenChange(() => {
      if (currentToken() === "") [pane, problem] = [undefined, strings.loginNobody];
    });
  });

  $effect(() => theme.apply());
  $effect(() => {
    if (pane) document.title = paneStrings.paneTitle(paneStrings.paneNames[pane.action], pane.target.name);
  });

  async function load(): Promise<void> {
    const outcome = await request("GET", detailUrl(document.baseURI, link.card, {}));
    const node = outcome.ok ? parseDetail(outcome.body) : null;
    const target = node && targetOf(link.card.topologyId, node);
    if (!target) {
      problem = (outcome.ok ? "" : sentence(outcome.message)) || paneStrings.paneMissing;
      return;
    }
    handover = link.moved > 0 ? await takeOver(link.moved) : null;
    // After a reload there is nothing to take over, so the URL must no longer say that the pane was moved.
    history.replaceState(null, "", location.hash.replace(/&moved=\d+/, ""));
    pane = { action: link.action, target, command: handover?.command ?? [] };
  }
</script>

<!-- The terminal session can come from the main window. The main window does not notice when this window is closed,
     so this window ends the session itself. -->
<svelte:window
  onbeforeunload={(event) => {
    if (handover?.session?.isRunning) event.preventDefault();
  }}
  onpagehide={() => handover?.session?.close()}
/>

<main>
  {#if pane}
    <PaneContent {pane} theme={theme.name} isNewest {handover} />
  {:else}
    <p role={problem === "" ? "status" : "alert"}><Prose text={problem || paneStrings.paneLoading} /></p>
  {/if}
</main>

<style>
  main {
    block-size: 100%;
  }

  p {
    padding: 16px;
  }
</style>
