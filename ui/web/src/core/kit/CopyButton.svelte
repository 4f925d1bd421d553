<script lang="ts">
  import { copyText } from "../browser/clipboard";
  import Icon from "./Icon.svelte";
  import { kitStrings } from "./strings";

  interface Props {
    text: string;
    /** What is copied, for the button's name. */
    what: string;
  }
  let { text, what }: Props = $props();

  /** Time for which the button shows the result. */
  const RESULT_MS = 1500;

  let result = $state<"" | "copied" | "copyFailed">("");

  async function copy(): Promise<void> {
    result = (await copyText(text)) ? "copied" : "copyFailed";
  }

  $effect(() => {
    if (result === "") return undefined;
    const timer = setTimeout(() => (result = ""), RESULT_MS);
    return () => clearTimeout(timer);
  });
</script>

<button
  type="button"
  class={["icon-button small", { done: result === "copied" }]}
  aria-label={kitStrings.copy(what)}
  title={result === "" ? kitStrings.copy(what) : kitStrings[result]}
  onclick={copy}
>
  <Icon name={result === "copied" ? "check" : "copy"} size={13} />
</button><span class="hidden-visually" role="status">{result === "" ? "" : kitStrings[result]}</span>

<style>
  .done {
    color: var(--accent);
  }
</style>
