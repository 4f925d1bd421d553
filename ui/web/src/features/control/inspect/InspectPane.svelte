<script lang="ts">
  import type { Target } from "../../../core/model/control";
  import { sentence, visible } from "../../../core/format";
  import { request } from "../../../core/net/api";
  import { inspectUrl } from "../../../core/net/control";
  import { actionStrings } from "../action-strings";
  import { paneStrings } from "../strings";
  import IconButton from "../../../core/kit/IconButton.svelte";
  import Prose from "../../../core/kit/Prose.svelte";
  import { saveFile } from "../../../core/browser/download";
  import { literalPattern, type Found, type LineView, type ViewLine } from "../logs/line-view";
  import Lines from "../logs/Lines.svelte";
  import LineTools from "../logs/LineTools.svelte";
  import PaneFrame, { type Frame } from "../PaneFrame.svelte";

  interface Props {
    target: Target;
    frame: Frame;
  }
  let { target, frame }: Props = $props();

  let view: LineView | undefined;
  /** The description as JSON text. Empty until it is loaded. */
  let json = $state.raw("");
  let problem = $state("");
  let found = $state.raw<Found | null>(null);
  let query = "";
  let isWrapped = $state(true);
  let onlyFound = $state(false);

  function start(next: LineView): () => void {
    view = next;
    void load();
    return () => (view = undefined);
  }

  async function load(): Promise<void> {
    const outcome = await request("GET", inspectUrl(document.baseURI, target));
    if (!view) return;
    problem = outcome.ok
      ? ""
      : sentence(outcome.message) || actionStrings.actionFailed(paneStrings.paneNames.inspect, "");
    if (!outcome.ok) return;
    json = JSON.stringify(outcome.body, null, 2);
    view.clear();
    view.append(json.split("\n").map(viewLine));
    search(query);
  }

  function viewLine(text: string): ViewLine {
    const [, indent = "", key = "", value = text] = /^( *)("(?:[^"\\]|\\.)*": )(.*)$/.exec(text) ?? [];
    return {
      prefix: "",
      spans: [
        { text: indent, style: "" },
        { text: visible(key), style: "ansi-4" },
        { text: visible(value), style: "" },
      ].filter((span) => span.text !== ""),
      suffix: "",
      style: "",
    };
  }

  function search(next: string): void {
    query = next;
    view?.search(literalPattern(query));
    found = query === "" ? null : (view?.found ?? null);
    if (query === "") onlyFound = false;
  }

  function go(step: 1 | -1): void {
    view?.go(step);
    if (query !== "") found = view?.found ?? null;
  }
</script>

<PaneFrame {frame}>
  {#snippet tools()}
    <LineTools {found} bind:onlyFound bind:isWrapped enterStep={1} onsearch={search} ongo={go} />
    <IconButton icon="reload" label={paneStrings.loadAgain} size={15} onclick={load} />
    <IconButton
      icon="download"
      label={paneStrings.download}
      size={15}
      onclick={() => saveFile(`${target.name}.json`, new Blob([json]))}
    />
  {/snippet}
  {#if problem !== ""}
    <p class="banner caution" role="alert"><Prose text={problem} /></p>
  {:else if json === ""}
    <p class="banner" role="status">{paneStrings.paneLoading}</p>
  {/if}
  <Lines label={frame.title} {isWrapped} {onlyFound} hidesPrefix onready={start} />
</PaneFrame>
