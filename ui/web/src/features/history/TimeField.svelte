<!-- A field in which the user types a time. -->
<script lang="ts">
  import { historyStrings } from "./strings";
  import { parseTypedTime } from "../../core/times";

  interface Props {
    /** Returns the last moment of the history. Typed ages count back from it. */
    latestMs: () => Promise<number>;
    ongo: (atMs: number) => void;
  }
  let { latestMs, ongo }: Props = $props();

  let typed = $state("");
  let problem = $state("");

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const endMs = await latestMs();
    const atMs = parseTypedTime(typed, endMs);
    if (atMs === null) problem = historyStrings.goToInvalid;
    else if (atMs > endMs) problem = historyStrings.goToFuture;
    else {
      typed = "";
      ongo(atMs);
    }
  }
</script>

<form onsubmit={submit}>
  <input
    class="field"
    type="text"
    aria-label={historyStrings.goTo}
    aria-invalid={problem !== ""}
    title={historyStrings.goToInvalid}
    placeholder={historyStrings.goToPlaceholder}
    maxlength="40"
    spellcheck="false"
    autocomplete="off"
    enterkeyhint="go"
    bind:value={typed}
    oninput={() => (problem = "")}
    onblur={() => (problem = "")}
  />
  {#if problem !== ""}<p role="alert">{problem}</p>{/if}
</form>

<style>
  form {
    position: relative;
    flex: 1 1 132px;
    min-inline-size: 0;
  }

  input {
    inline-size: 100%;
  }

  input[aria-invalid="true"] {
    box-shadow: inset 0 0 0 1px var(--danger);
  }

  p {
    position: absolute;
    inset-block-end: calc(100% + 8px);
    inline-size: 220px;
    padding: 6px 10px;
    border-radius: var(--radius-s);
    background: var(--danger-soft);
    box-shadow: var(--shadow-l);
    color: var(--danger);
  }
</style>
