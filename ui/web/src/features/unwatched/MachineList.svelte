<script lang="ts">
  import { tick } from "svelte";
  import CopyButton from "../../core/kit/CopyButton.svelte";
  import type { Machine } from "./machines";
  import { unwatchedStrings } from "./strings";
  import { unwatched } from "./watch.svelte";

  const { response, listed, dismissed, count } = $derived(unwatched);

  const status = $derived.by(() => {
    if (!unwatched.isKnown) return unwatchedStrings.unknown;
    return response.total === 0 ? unwatchedStrings.none : unwatchedStrings.sentence(count);
  });

  let heading = $state<HTMLElement>();

  /** The row of the button disappears. So the focus moves to the next row, or to the heading. */
  async function setDismissed(button: HTMLElement, address: string, isDismissed: boolean): Promise<void> {
    const next = button.closest("li")?.nextElementSibling?.querySelector("button");
    unwatched.setDismissed(address, isDismissed);
    await tick();
    (next ?? heading)?.focus();
  }
</script>

{#snippet rows(machines: readonly Machine[], areDismissed: boolean)}
  {const action = $derived(areDismissed ? unwatchedStrings.restore : unwatchedStrings.dismiss)}
  <ul>
    {#each machines as machine (machine.address)}
      {const { address, name } = $derived(machine)}
      <li>
        <span><b>{address}</b> {name}</span>
        <span class="minor">{unwatchedStrings.activity(machine)}</span>
        <button
          type="button"
          class="button"
          aria-label="{action} {address}"
          title={areDismissed ? undefined : unwatchedStrings.dismissHint}
          onclick={({ currentTarget }) => setDismissed(currentTarget, address, !areDismissed)}
        >
          {action}
        </button>
      </li>
    {/each}
  </ul>
{/snippet}

<h2 bind:this={heading} tabindex="-1">{unwatchedStrings.title}</h2>
{#if response.command !== ""}
  <p>{unwatchedStrings.howToAdd} {response.hint}</p>
  <p class="command">
    <code>{response.command}</code><CopyButton text={response.command} what={unwatchedStrings.theCommand} />
  </p>
{:else if unwatched.isKnown}
  <p>{unwatchedStrings.howToAddUnknown} {response.hint}</p>
{/if}
<p class="minor" role="status">
  {status}
</p>
{#if count > 0}
  {@render rows(listed, false)}
  {#if count > listed.length}<p class="minor">{unwatchedStrings.more(count - listed.length)}</p>{/if}
{/if}
{#if dismissed.length > 0}
  <details>
    <summary class="minor">{unwatchedStrings.dismissed(dismissed.length)}</summary>
    {@render rows(dismissed, true)}
  </details>
{/if}

<style>
  p {
    margin: 6px 0 0;
  }

  h2 + p {
    margin-block: 2px 10px;
  }

  .command {
    display: flex;
    align-items: start;
    gap: 8px;
    padding: 7px 7px 7px 10px;
    border-radius: var(--radius-s);
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line);
  }

  code {
    flex: 1;
    font: 12px/20px var(--mono);
    overflow-wrap: anywhere;
  }

  ul {
    margin: 10px 0 0;
  }

  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: center;
    gap: 0 12px;
    padding-block: 6px;
    border-block-start: 1px solid var(--line);
    overflow-wrap: anywhere;
  }

  b {
    margin-inline-end: 4px;
    font-weight: 550;
    font-variant-numeric: tabular-nums;
  }

  li button {
    grid-area: 1 / 2 / span 2;
  }

  summary {
    padding-block: 4px;
    cursor: pointer;
  }
</style>
