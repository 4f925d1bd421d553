/**
 * Receives the keys of the page. The code of the commands and of the dialogs is loaded later, so this holds the keys back
 * until that code has arrived.
 */

export type Dialog = "help" | "palette";

export interface KeyHandler {
  press(event: KeyboardEvent): void;
  /** Handles keys that were held back. `next` returns them in order, and ends early if one of them opens a dialog. */
  replay(next: () => KeyboardEvent | undefined): void;
}

/** Maximum number of keys that are held back. Further keys are dropped. */
const HELD_MAX = 100;

export class Keyboard {
  dialog = $state<Dialog | null>(null);
  private handler: KeyHandler | null = null;
  private isOpening = false;
  private readonly held: KeyboardEvent[] = [];

  press(event: KeyboardEvent): void {
    if (event.defaultPrevented || isComposing(event)) return;
    if (this.handler && !this.isOpening) return this.handler.press(event);
    const isForDialog = this.isOpening || [...this.held, event].some(opensPalette);
    if ((isTyped(event) && !isForDialog) || this.held.length >= HELD_MAX) return;
    this.held.push(event);
    // Otherwise the browser would focus its address bar, or write the text for the palette into another field.
    if (opensPalette(event) || (isForDialog && event.key.length === 1 && !event.ctrlKey && !event.metaKey))
      event.preventDefault();
  }

  /** The dialog must call {@link resume} when it is shown. */
  open(dialog: Dialog): void {
    this.isOpening ||= dialog !== this.dialog;
    this.dialog = dialog;
  }

  connect(handler: KeyHandler): void {
    this.handler = handler;
    this.replay();
  }

  resume(): void {
    this.isOpening = false;
    this.replay();
  }

  private replay(): void {
    this.handler?.replay(() => (this.isOpening ? undefined : this.held.shift()));
  }
}

/** Ctrl+K or Cmd+K. In a terminal, Ctrl+K belongs to the program. Without Latin letters, the place of the key counts. */
export function opensPalette({
  key,
  code,
  ctrlKey,
  metaKey,
  altKey,
  shiftKey,
  target,
}: KeyboardEvent): boolean {
  const isK = key > "~" ? code === "KeyK" : /^k$/i.test(key);
  const isInTerminal = target instanceof Element && target.closest(".xterm") !== null;
  return isK && !altKey && !shiftKey && (metaKey || (ctrlKey && !isInTerminal));
}

/** Whether the key was pressed in a field, or in logs or a terminal. */
export function isTyped({ target }: KeyboardEvent): boolean {
  return target instanceof Element && target.closest("input, textarea, select, #panes") !== null;
}

/**
 * Whether the key belongs to an input method, as for Japanese, where Enter accepts a word and Escape discards it. Safari ends the
 * composition before it reports the key, so only the key code shows this.
 */
export function isComposing(event: KeyboardEvent): boolean {
  return event.isComposing || event.keyCode === 229;
}
