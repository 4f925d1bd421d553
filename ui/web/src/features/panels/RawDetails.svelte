<script lang="ts">
  import { untrack } from "svelte";
  import { visible } from "../../core/format";
  import type { Card } from "../../core/model/url";
  import { saveFile } from "../../core/browser/download";
  import { detailUrl, edgeUrl, get, optionsAt } from "../../core/net/api";
  import IconButton from "../../core/kit/IconButton.svelte";
  import CopyButton from "../../core/kit/CopyButton.svelte";
  import { panelStrings } from "./strings";

  interface Props {
    card: Card;
    /** Name of the node or edge, for the file. */
    name: string;
    /** Empty for the present. */
    moment: string;
  }
  let { card, name, moment }: Props = $props();

  /** `null` until the response arrives. Empty if the peer did not respond. */
  let json = $state.raw<string | null>(null);

  $effect(() => {
    const asked = card;
    void moment;
    return untrack(() => {
      const off = new AbortController();
      void load(asked, off.signal);
      return () => off.abort();
    });
  });

  async function load(asked: Card, signal: AbortSignal): Promise<void> {
    const page = document.baseURI;
    const options = optionsAt({}, moment);
    const response = await get(
      "source" in asked ? edgeUrl(page, asked, options) : detailUrl(page, asked, options),
      signal,
    );
    if (!signal.aborted) json = response.type === "ok" ? JSON.stringify(response.body, null, 2) : "";
  }
</script>

{#if json === ""}
  <p role="alert">{panelStrings.jsonFailed}</p>
{:else if json !== null}
  {const text = $derived(json)}
  <div class="tools">
    <CopyButton {text} what={panelStrings.jsonLabel} />
    <IconButton
      icon="download"
      label={panelStrings.download}
      small
      onclick={() => saveFile(`${name}.json`, new Blob([text], { type: "application/json" }))}
    />
  </div>
  <pre>{text.split("\n").map(visible).join("\n")}</pre>
{/if}

<style>
  p {
    margin: 12px 18px;
    color: var(--warn);
  }

  .tools {
    position: sticky;
    inset-block-start: 0;
    display: flex;
    justify-content: end;
    gap: 4px;
    padding: 6px 18px 0;
  }

  pre {
    padding-inline: 18px;
    font: 12px/1.5 var(--mono);
    white-space: pre-wrap;
    word-break: break-all;
  }
</style>
