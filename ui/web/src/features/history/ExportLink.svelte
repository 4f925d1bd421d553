<!-- Saves a period of the history as a file. -->
<script lang="ts">
  import { saveFile } from "../../core/browser/download";
  import { sentence } from "../../core/format";
  import { errorOf, pathUrl } from "../../core/net/api";
  import { authorization } from "../../core/net/token";
  import Icon from "../../core/kit/Icon.svelte";
  import type { Span } from "./axis";
  import { historyStrings } from "./strings";
  import { rfc3339 } from "../../core/times";

  interface Props {
    span: Span;
    /** Gets the reason of a failure, and an empty text at the start of each attempt. */
    onproblem: (problem: string) => void;
  }
  let { span, onproblem }: Props = $props();

  let isBusy = $state(false);
  const href = $derived(
    pathUrl(document.baseURI, "api/history/export", { from: rfc3339(span.fromMs), to: rfc3339(span.toMs) }),
  );

  /** The browser would follow the link without the token. */
  async function save(event: MouseEvent): Promise<void> {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    onproblem("");
    try {
      const response = await fetch(href, { headers: authorization() });
      const name = /filename="([^"]+)"/.exec(response.headers.get("content-disposition") ?? "")?.[1];
      if (response.ok) saveFile(name ?? "scope.sqlite", await response.blob());
      else onproblem(historyStrings.exportFailed(sentence(await errorOf(response))));
    } catch {
      onproblem(historyStrings.exportFailed(""));
    }
    isBusy = false;
  }
</script>

<a class="link" {href} title={historyStrings.exportHint} onclick={save}
  ><Icon name="download" size={14} />{isBusy ? historyStrings.exporting : historyStrings.export}</a
>
