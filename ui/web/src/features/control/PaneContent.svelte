<script lang="ts">
  import type { Pane } from "./pane";
  import type { ThemeName } from "../../map/appearance/palette";
  import { strings } from "../../core/strings";
  import { paneStrings } from "./strings";
  import InspectPane from "./inspect/InspectPane.svelte";
  import LogPane from "./logs/LogPane.svelte";
  import type { Handover } from "./panes.svelte";

  interface Props {
    pane: Pane;
    theme: ThemeName;
    /** Whether the pane was opened last, so that it gets the focus. */
    isNewest: boolean;
    /**
     * The terminal that another window has moved to this window. If there is none, a new terminal connects only after a click, because
     * a link on any web page may have opened this window.
     */
    handover?: Handover | null;
    /** Closes the pane. Missing if the pane has its own window, because the user closes this window in the browser. */
    onclose?: () => void;
    onmove?: () => void;
    /** Registers a terminal that can move to another window. */
    onoffer?: (prepare: () => Promise<Handover>) => () => void;
  }
  let { pane, theme, isNewest, handover = null, onclose, onmove, onoffer }: Props = $props();

  const isOwnWindow = $derived(!onclose);
  const frame = $derived({
    title: paneStrings.paneTitle(paneStrings.paneNames[pane.action], pane.target.name),
    note: [pane.target.kind === "host" ? "" : pane.target.hostName, pane.command.join(" ")]
      .filter((part) => part !== "")
      .join(" · "),
    isNewest,
    onclose,
    onmove,
  });
</script>

{#if pane.action === "logs"}
  <LogPane target={pane.target} problem={pane.problem} {frame} />
{:else if pane.action === "inspect"}
  <InspectPane target={pane.target} {frame} />
{:else}
  {const action = $derived(pane.action)}
  {#await import("./terminal/TerminalPane.svelte")}
    <p role="status">{paneStrings.paneLoading}</p>
  {:then { default: TerminalPane }}
    <TerminalPane
      {action}
      target={pane.target}
      command={pane.command}
      waitsForClick={isOwnWindow}
      {theme}
      {handover}
      {onoffer}
      {frame}
    />
  {:catch}
    <p role="alert">{strings.scriptFailed}</p>
  {/await}
{/if}

<style>
  p {
    padding: 12px 16px;
    color: var(--muted);
  }
</style>
