<script lang="ts">
  import { copyText } from "../clipboard";
  import type { Session } from "../session.svelte";
  import { strings } from "../strings";
  import Icon from "./Icon.svelte";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  /** Time for which the result of copying is shown. It is long enough to read the longest text. */
  const RESULT_MS = 6000;

  let result = $state("");
  const choices = [
    { mode: "map", icon: "map", label: strings.asMap },
    { mode: "table", icon: "table", label: strings.asTable },
    { mode: "resources", icon: "resources", label: strings.asResources },
    { mode: "honeycomb", icon: "honeycomb", label: strings.asHoneycomb },
  ] as const;

  /** The address contains the whole view. Addresses such as `localhost` mean another machine for everybody else. */
  async function copyLink(): Promise<void> {
    const isLocal = /^(localhost|127\.|\[::1\])/.test(location.hostname);
    const isCopied = await copyText(location.href);
    result = !isCopied ? strings.linkNotCopied : isLocal ? strings.linkCopiedLocal : strings.linkCopied;
  }

  $effect(() => {
    if (result === "") return undefined;
    const timer = setTimeout(() => (result = ""), RESULT_MS);
    return () => clearTimeout(timer);
  });
</script>

<div class="view">
  <div class="segments" role="group" aria-label={strings.showAs}>
    {#each choices as { mode, icon, label } (label)}
      <button
        type="button"
        aria-pressed={session.mode === mode}
        title="{label} (v)"
        onclick={() => session.setMode(mode)}><Icon name={icon} size={14} /><span>{label}</span></button
      >
    {/each}
  </div>
  <button
    type="button"
    class="icon-button"
    aria-label={strings.copyLink}
    title={strings.copyLink}
    onclick={copyLink}><Icon name="link" /></button
  >
  <p role="status" class:shown={result !== ""}>{result}</p>
</div>

<style>
  .view {
    position: relative;
    display: inline-flex;
    align-items: center;
    gap: 4px;
  }

  .segments {
    display: inline-flex;
    padding: 2px;
    border-radius: var(--radius);
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line);
  }

  .segments button {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    block-size: 24px;
    padding-inline: 9px;
    border-radius: var(--radius-s);
    color: var(--muted);
    font-size: 12px;
  }

  .segments button:hover {
    color: var(--text);
  }

  .segments button[aria-pressed="true"] {
    background: var(--chosen);
    color: var(--text);
    font-weight: 550;
    box-shadow:
      var(--shadow-s),
      0 0 0 1px var(--chosen-line);
  }

  p {
    position: absolute;
    z-index: 3;
    inset-block-start: calc(100% + 12px);
    inset-inline-start: 0;
    inline-size: max-content;
    max-inline-size: min(340px, 90vw);
    margin: 0;
    padding: 6px 12px;
    border-radius: var(--radius);
    font-size: 12px;
  }

  .shown {
    background: var(--surface);
    box-shadow:
      var(--shadow-l),
      0 0 0 1px var(--line-strong);
  }

  /* Narrow screens have no room for both texts. */
  @media (width < 760px) {
    span {
      position: absolute;
      inline-size: 1px;
      block-size: 1px;
      overflow: hidden;
      clip-path: inset(50%);
    }
  }
</style>
