<!-- A button that opens a small form in its place. The form explains a setting, and asks for its details or for confirmation. -->
<script lang="ts">
  import { tick, type Snippet } from "svelte";
  import { offersSettings, type Writer } from "./save";
  import SettingButton from "./SettingButton.svelte";
  import { settingStrings } from "./strings";

  interface Props {
    writer: Writer;
    label: string;
    title?: string;
    hint: string;
    submitLabel?: string;
    /** Lets the fields get their first values. */
    onopen?: () => unknown;
    /** Returns whether the setting was saved. Otherwise the form stays open. */
    onsave: () => Promise<boolean>;
    /** The fields. A form without fields confirms a destructive action. */
    children?: Snippet;
  }
  let { writer, label, title, hint, submitLabel = label, onopen, onsave, children }: Props = $props();

  const hintId = $props.id();
  let isOpen = $state(false);
  let isBusy = false;
  let group = $state<HTMLElement>();

  /** In a confirmation, the cancel button gets the focus. So nothing is removed if somebody holds the enter key down. */
  async function setOpen(open: boolean): Promise<void> {
    if (open) onopen?.();
    isOpen = open;
    await tick();
    group?.querySelector<HTMLElement>("input, select, [type=button]")?.focus();
  }

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    const isSaved = await onsave();
    isBusy = false;
    if (isSaved) await setOpen(false);
  }

  function onkeydown(event: KeyboardEvent): void {
    if (event.key !== "Escape") return;
    event.stopPropagation();
    void setOpen(false);
  }
</script>

{#if offersSettings(writer)}
  <div class={{ open: isOpen }} bind:this={group}>
    {#if isOpen}
      <!-- svelte-ignore a11y_no_noninteractive_element_interactions (Escape cancels, wherever the focus is in the form) -->
      <form aria-label={label} onsubmit={submit} {onkeydown}>
        {#if title}<p><b>{title}</b></p>{/if}
        <p id={hintId}>{hint}</p>
        {@render children?.()}
        <span class="buttons">
          <button type="submit" class="button {children ? 'strong' : 'danger'}">{submitLabel}</button>
          <button type="button" class="button" aria-describedby={hintId} onclick={() => setOpen(false)}>
            {settingStrings.cancel}
          </button>
        </span>
      </form>
    {:else}
      <SettingButton {writer} {label} {hint} onclick={() => setOpen(true)} />
    {/if}
  </div>
{/if}

<style>
  .open,
  p {
    flex-basis: 100%;
    min-inline-size: 0;
  }

  form {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 6px;
    font-size: 12px;
    overflow-wrap: anywhere;
  }

  .buttons {
    display: flex;
    gap: 6px;
  }

  form :global(label) {
    display: grid;
    gap: 2px;
    color: var(--muted);
  }
</style>
