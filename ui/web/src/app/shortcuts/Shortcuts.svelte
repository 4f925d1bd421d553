<!-- Runs the commands of keys, and shows the help. -->
<script lang="ts">
  import { onMount } from "svelte";
  import { Preference } from "../../core/browser/preference.svelte";
  import Outdated from "../../core/kit/Outdated.svelte";
  import { viewStrings } from "../../core/view-strings";
  import { allCommands } from "./all";
  import type { Command, CommandContext } from "../../features/commands/command";
  import { isTyped, type Keyboard } from "./keyboard.svelte";
  import { commandOfKey, typeInto } from "./keys";

  interface Props {
    context: CommandContext;
    keyboard: Keyboard;
  }
  let { context, keyboard }: Props = $props();

  const singleKeys = new Preference("scope.singleKeys", ["off", "on"], "all");

  onMount(() => keyboard.connect({ press, replay }));

  /** A function and not a derived value, so that updates of the map cost nothing while the help is closed. */
  function commands(): Command[] {
    const help = { title: viewStrings.help, keys: ["?"], run: () => keyboard.openHelp() };
    return [...allCommands(context), help];
  }

  function press(event: KeyboardEvent): void {
    const run = actionOf(event);
    if (!run) return;
    event.preventDefault();
    run();
  }

  function actionOf(event: KeyboardEvent): (() => void) | undefined {
    if (keyboard.isHelpOpen && event.key === "Escape") return close;
    if (isTyped(event) || document.querySelector(":modal, :popover-open")) return undefined;
    const command = commandOfKey(commands(), event, singleKeys.isOn);
    return command && (() => command.run({ repeat: event.repeat }));
  }

  /** If an earlier key has moved the focus to the search, the later keys are text for that field. */
  function replay(next: () => KeyboardEvent | undefined): void {
    const focusedByUser = document.activeElement;
    for (let event = next(); event; event = next()) {
      const field = document.activeElement;
      if (field instanceof HTMLInputElement && field !== focusedByUser) typeInto(field, event);
      else press(event);
    }
  }

  /** The browser returns the focus only if the dialog is closed before it is removed. */
  function close(): void {
    document.querySelector<HTMLDialogElement>("dialog[data-of-keyboard]")?.close();
    keyboard.isHelpOpen = false;
  }

  /** Shows the help when its code has arrived, and gives it the keys that were pressed meanwhile. */
  function show(dialog: HTMLDialogElement): void {
    dialog.dataset["ofKeyboard"] = "";
    dialog.addEventListener("cancel", close);
    dialog.addEventListener("click", (event) => event.target === dialog && close());
    dialog.showModal();
    resume();
  }

  /** Commands must not run inside the effect that calls this. */
  function resume(): void {
    queueMicrotask(() => keyboard.resume());
  }
</script>

{#if keyboard.isHelpOpen}
  {#await import("./HelpDialog.svelte") then { default: HelpDialog }}
    <HelpDialog
      isHosted={context.account.isHosted}
      commands={commands()}
      theme={context.theme}
      {singleKeys}
      {show}
      onclose={close}
    />
  {:catch}
    <div class="failed" {@attach resume}><Outdated /></div>
  {/await}
{/if}

<style>
  .failed {
    position: fixed;
    inset: auto 0 0;
  }
</style>
