<script lang="ts">
  import { onMount } from "svelte";
  import type { Target } from "../../../core/model/control";
  import { sentence } from "../../../core/format";
  import { record } from "../../../core/protocol/parse";
  import { request } from "../../../core/net/api";
  import { inspectUrl, terminalUrl } from "../../../core/net/control";
  import type { ThemeName } from "../../../map/appearance/palette";
  import { paneStrings } from "../strings";
  import IconButton from "../../../core/kit/IconButton.svelte";
  import Prose from "../../../core/kit/Prose.svelte";
  import PaneFrame, { type Frame } from "../PaneFrame.svelte";
  import type { Handover } from "../panes.svelte";
  import { LineInput } from "./line-input";
  import { copyText } from "../../../core/browser/clipboard";
  import { Screen } from "./screen";
  import { TerminalSession, type End, type SessionEvents } from "./session";

  interface Props {
    action: "exec" | "attach" | "shell";
    target: Target;
    command: readonly string[];
    /** Whether the terminal connects only after a click. */
    waitsForClick: boolean;
    theme: ThemeName;
    handover: Handover | null;
    onoffer: ((prepare: () => Promise<Handover>) => () => void) | undefined;
    frame: Frame;
  }
  let { action, target, command, waitsForClick, theme, handover, onoffer, frame }: Props = $props();

  type Status =
    /** Nothing has been started yet. */
    { type: "waiting" } | { type: "connecting" } | { type: "open" } | End;

  let host: HTMLElement;
  let screen = $state.raw<Screen>();
  let session: TerminalSession | null = null;
  /** `null` if the program has a terminal. */
  let lineInput: LineInput | null = null;
  let status = $state.raw<Status>({ type: "waiting" });
  let note = $state("");
  let copyButton = $state<HTMLElement>();
  const isNewest = $derived(frame.isNewest);

  const events: SessionEvents = {
    onOpen: () => (status = { type: "open" }),
    onOutput: (bytes) => screen?.write(bytes, () => session?.acknowledge(bytes.length)),
    onEnd: (end) => (status = end),
  };

  onMount(() => {
    const opened = new Screen(host, theme, {
      onInput: (text) => (lineInput ? lineInput.type(text) : session?.write(text)),
      onMouse: (report) => session?.writeBytes(report),
      onResize: (columns, rows) => session?.resize(columns, rows),
      onLeave: () => copyButton?.focus(),
    });
    screen = opened;
    if (handover) takeOver(handover);
    else if (!waitsForClick) void connect();
    const withdraw = onoffer?.(handOver);
    return () => {
      withdraw?.();
      screen = undefined;
      session?.close();
      opened.close();
    };
  });

  $effect(() => screen?.setTheme(theme));
  $effect(() => {
    if (isNewest) screen?.focus();
  });

  async function connect(): Promise<void> {
    status = { type: "connecting" };
    // Only the main process of a container can be without a terminal.
    if (action === "attach") useTerminal(await hasTerminal());
    // The pane may have been closed in the meantime.
    if (!screen) return;
    session = new TerminalSession(terminalUrl(document.baseURI, target, action, command, screen.size));
    session.listen(events);
  }

  function connectByHand(): void {
    if (session) screen?.writeNote(paneStrings.terminalRestarted[action]);
    void connect();
    screen?.focus();
  }

  async function hasTerminal(): Promise<boolean> {
    const outcome = await request("GET", inspectUrl(document.baseURI, target));
    return !outcome.ok || record(record(outcome.body)?.["Config"])?.["Tty"] !== false;
  }

  function useTerminal(isUsed: boolean): void {
    screen?.setLineEnds(isUsed ? "terminal" : "program");
    lineInput = isUsed
      ? null
      : new LineInput(
          (text) => screen?.write(text),
          (line) => session?.write(line),
        );
  }

  function takeOver(before: Handover): void {
    screen?.write(before.content);
    useTerminal(before.hasTerminal);
    session = before.session;
    session?.listen(events);
    if (screen) session?.resize(screen.size.columns, screen.size.rows);
  }

  /** Stops the output in this window. The next window gets the rest. */
  async function handOver(): Promise<Handover> {
    const given = session;
    given?.listen(null);
    const content = (await screen?.content()) ?? "";
    session = null;
    return { command, session: given, content, hasTerminal: lineInput === null };
  }

  function explain(end: End): string {
    if (end.type === "exited") return paneStrings.terminalExited(end.code);
    if (end.type === "failed") return paneStrings.terminalFailed(sentence(end.reason));
    return end.type === "lost" ? paneStrings.terminalLost[action] : paneStrings.terminalClosed;
  }

  async function copySelection(): Promise<void> {
    note = (await copyText(screen?.selection ?? "")) ? paneStrings.copied : paneStrings.terminalCopyNothing;
    screen?.focus();
  }

  async function paste(): Promise<void> {
    note = "";
    try {
      screen?.paste(await navigator.clipboard.readText());
    } catch {
      note = paneStrings.terminalPasteBlocked;
    }
    screen?.focus();
  }
</script>

<PaneFrame {frame}>
  {#snippet tools()}
    <span class="minor" role="status">{note}</span>
    <IconButton
      icon="copy"
      label={paneStrings.copy}
      keys="ctrl+shift+c"
      size={15}
      {@attach (button) => void (copyButton = button)}
      onclick={copySelection}
    />
    <IconButton
      icon="paste"
      label={paneStrings.terminalPaste}
      keys="ctrl+shift+v"
      size={15}
      onclick={paste}
    />
  {/snippet}
  {#if status.type === "waiting"}
    <p class="banner" role="status">
      <span>{paneStrings.terminalWaiting}</span>
      <button type="button" class="button" onclick={connectByHand}>
        {paneStrings.terminalFirst[action]}
      </button>
    </p>
  {:else if status.type === "connecting"}
    <p class="banner" role="status">{paneStrings.terminalConnecting}</p>
  {:else if status.type !== "open"}
    <p class="banner caution" role="alert">
      <span><Prose text={explain(status)} /></span>
      <button type="button" class="button" onclick={connectByHand}>
        {paneStrings.terminalAgain[action]}
      </button>
    </p>
  {/if}
  <div class="screen" bind:this={host}></div>
</PaneFrame>

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 12px;
  }

  .screen {
    flex: 1;
    min-block-size: 0;
    padding: 6px 4px 4px 12px;
    overflow: hidden;
    background: var(--pane);
    font-family: var(--mono);
  }
</style>
