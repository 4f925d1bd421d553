<script lang="ts">
  import { copyText } from "../clipboard";
  import Icon from "./Icon.svelte";
  import { panelStrings } from "../panels/strings";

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
  class:done={result === "copied"}
  aria-label={panelStrings.copy(what)}
  title={result === "" ? panelStrings.copy(what) : panelStrings[result]}
  onclick={copy}><Icon name={result === "copied" ? "check" : "copy"} size={13} /></button
><span class="hidden-visually" role="status">{result === "" ? "" : panelStrings[result]}</span>

<style>
  button {
    display: inline-grid;
    flex: none;
    place-items: center;
    inline-size: 20px;
    block-size: 20px;
    border-radius: 4px;
    color: var(--muted);
  }

  button:hover {
    background: var(--hover);
    color: var(--text);
  }

  button:focus-visible {
    outline-offset: -2px;
  }

  .done {
    color: var(--accent);
  }
</style>
