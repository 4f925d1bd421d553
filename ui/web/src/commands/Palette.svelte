<!-- The command palette: finds a command or a node by a few letters. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { QUERY_CHARS_MAX } from "../model/url";
  import { strings } from "../strings";
  import Icon from "../kit/Icon.svelte";
  import IconButton from "../kit/IconButton.svelte";
  import type { Command, CommandContext } from "./command";
  import { isComposing } from "./keyboard.svelte";
  import { keyLabel } from "./keys";
  import { entryOf, rank } from "./ranking";
  import { commandStrings as texts } from "./strings";

  interface Props {
    context: CommandContext;
    commands: readonly Command[];
    hasSingleKeys: boolean;
    show: (dialog: HTMLDialogElement) => void;
    onclose: () => void;
  }
  let { context, commands, hasSingleKeys, show, onclose }: Props = $props();

  /** Maximum number of results for a typed text. */
  const RESULTS_MAX = 50;
  const STEPS: Readonly<Record<string, number>> = { ArrowDown: 1, ArrowUp: -1 };

  let typed = $state("");
  /** The row that the user has moved to. It is an id, because live updates can move the rows. */
  let activeId = $state("");

  const { session, account } = $derived(context);
  const possible = $derived(commands.filter(({ isDisabled }) => !isDisabled));
  /** The topology whose nodes are loaded. Empty if there is none. */
  const topologyId = $derived(
    session.shown.loaded && !account.isShutOut ? session.shown.view.topologyId : "",
  );
  /** The nodes are read once, and ranked once for each text. So the updates of a large map cause no work for each node here. */
  const nodes = $derived(topologyId === "" ? [] : untrack(nodeCommands).map(entryOf));
  const text = $derived(typed.trim());
  const foundNodes = $derived(text === "" ? [] : rank(nodes, text));
  const found = $derived(
    text === "" ? [] : rank([...possible, ...foundNodes.slice(0, RESULTS_MAX)].map(entryOf), text),
  );
  const foundCount = $derived(found.length + Math.max(0, foundNodes.length - RESULTS_MAX));
  const rows = $derived(
    text === "" ? byGroup(possible) : [...found.slice(0, RESULTS_MAX), ...searchCommand()],
  );
  const active = $derived(
    Math.max(
      0,
      rows.findIndex(({ id }) => id === activeId),
    ),
  );

  $effect(() => {
    void text;
    document.getElementById(`command-${active}`)?.scrollIntoView({ block: "nearest" });
  });

  function nodeCommands(): Command[] {
    return [...session.nodes.values()].map(({ id, label, labelMinor }) => ({
      id: `node-${id}`,
      title: label,
      group: [session.title, labelMinor].filter(Boolean).join(" · "),
      run: () => session.go.choose(id),
    }));
  }

  function searchCommand(): Command[] {
    const run = (): void => session.go.setQuery(text);
    return topologyId !== ""
      ? [{ id: "search-for", title: texts.searchFor(text), group: texts.groups.search, run }]
      : [];
  }

  function byGroup(all: readonly Command[]): Command[] {
    const groups = all.map(({ group }) => group);
    return all.toSorted((a, b) => groups.indexOf(a.group) - groups.indexOf(b.group));
  }

  /** The dialog closes first, so that the command can move the focus. */
  function run(command: Command | undefined): void {
    if (!command) return;
    onclose();
    command.run();
  }

  function onkeydown(event: KeyboardEvent): void {
    const step = STEPS[event.key];
    if (isComposing(event) || (!step && event.key !== "Enter")) return;
    event.preventDefault();
    if (step) activeId = rows.at((active + step) % rows.length)?.id ?? "";
    else run(rows[active]);
  }
</script>

<dialog aria-label={texts.palette} {@attach show}>
  <div class="head">
    <Icon name="search" />
    <input
      type="text"
      role="combobox"
      aria-label={texts.paletteField}
      aria-expanded={rows.length > 0}
      aria-controls="commands"
      aria-autocomplete="list"
      aria-activedescendant={rows.length > 0 ? `command-${active}` : undefined}
      placeholder={texts.palettePlaceholder}
      maxlength={QUERY_CHARS_MAX}
      spellcheck="false"
      autocomplete="off"
      autocapitalize="off"
      enterkeyhint="go"
      oninput={(event) => ([typed, activeId] = [event.currentTarget.value, ""])}
      {onkeydown}
    />
    <IconButton icon="close" label={strings.close} onclick={onclose} />
  </div>
  <ul id="commands" role="listbox" tabindex="-1" aria-label={texts.palette} hidden={rows.length === 0}>
    {#each rows as command, i (command.id)}
      {@const key = keyLabel(command, hasSingleKeys)}
      {@const isInGroup = text === "" && rows[i - 1]?.group === command.group}
      <!-- svelte-ignore a11y_click_events_have_key_events (the field keeps the focus and handles the keys) -->
      <li
        id="command-{i}"
        role="option"
        aria-selected={i === active}
        class:first={text === "" && i > 0 && !isInGroup}
        onpointermove={({ pointerType }) => pointerType === "mouse" && (activeId = command.id)}
        onclick={() => run(command)}
      >
        <span class="title truncate">{command.title}</span>
        {#if command.isChosen}
          <span class="chosen" role="img" aria-label={texts.chosen}><Icon name="check" size={14} /></span>
        {/if}
        <span class="group minor truncate">{isInGroup ? "" : command.group}</span>
        <span class="key"
          >{#if key !== ""}<kbd>{key}</kbd>{/if}</span
        >
      </li>
    {/each}
  </ul>
  <p>
    {#each texts.paletteHints as [key, what] (key)}<span class="hint"><kbd>{key}</kbd> {what}</span>{/each}
    <span role="status">
      {text === "" ? "" : texts.results(Math.min(foundCount, RESULTS_MAX), foundCount)}
    </span>
  </p>
</dialog>

<style>
  dialog {
    inline-size: min(600px, 100vw - 20px);
    max-inline-size: none;
    margin-block-start: min(14vh, 120px);
  }

  .head {
    display: flex;
    align-items: center;
    gap: 10px;
    padding-inline: 16px 10px;
    border-block-end: 1px solid var(--line);
    color: var(--muted);
  }

  input {
    flex: 1;
    min-inline-size: 0;
    block-size: 50px;
    padding: 0;
    border: 0;
    outline: 0;
    background: none;
    color: var(--text);
    /* Phones zoom in on a field with a smaller font. */
    font-size: 16px;
    text-overflow: ellipsis;
  }

  ul {
    max-block-size: min(420px, 55dvh);
    padding: 6px;
    overflow-y: auto;
    overscroll-behavior: contain;
    scroll-padding-block: 6px;
  }

  li {
    display: flex;
    align-items: center;
    gap: 8px;
    block-size: 34px;
    padding-inline: 10px;
    border-radius: var(--radius-s);
    cursor: pointer;
  }

  .first {
    margin-block-start: 10px;
  }

  li[aria-selected="true"] {
    background: var(--accent-soft);
    box-shadow: inset 0 0 0 1px var(--accent);
  }

  .chosen {
    display: grid;
    color: var(--accent);
  }

  .group {
    flex: 1 1 0;
    min-inline-size: 20%;
    text-align: end;
  }

  .key {
    flex: none;
    min-inline-size: 22px;
    text-align: end;
  }

  kbd {
    color: var(--muted);
  }

  p {
    display: flex;
    gap: 16px;
    padding: 8px 16px;
    border-block-start: 1px solid var(--line);
    color: var(--muted);
    font-size: 12px;
  }

  [role="status"] {
    margin-inline-start: auto;
  }

  /* The keyboard of a phone covers the lower half of the screen. */
  @media (width < 560px) {
    dialog {
      margin-block-start: 10px;
    }

    li {
      block-size: 42px;
    }

    .key,
    .hint {
      display: none;
    }

    p {
      padding: 0;
      border: 0;
    }

    [role="status"] {
      position: absolute;
      clip-path: inset(50%);
    }
  }
</style>
