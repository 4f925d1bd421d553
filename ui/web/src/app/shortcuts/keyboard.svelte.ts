/**
 * Receives the keys of the page. The code of the commands and of the help is loaded later, so this holds the keys back
 * until that code has arrived.
 */
import { isComposing } from "../../core/browser/composition";

export interface KeyHandler {
  press(event: KeyboardEvent): void;
  /** Handles keys that were held back. `next` returns them in order, and ends early if one of them opens the help. */
  replay(next: () => KeyboardEvent | undefined): void;
}

/** Maximum number of keys that are held back. Further keys are dropped. */
const HELD_MAX = 100;

export class Keyboard {
  isHelpOpen = $state(false);
  private handler: KeyHandler | null = null;
  private isOpening = false;
  private readonly held: KeyboardEvent[] = [];

  press(event: KeyboardEvent): void {
    if (event.defaultPrevented || isComposing(event)) return;
    if (this.handler && !this.isOpening) return this.handler.press(event);
    if (!isTyped(event) && this.held.length < HELD_MAX) this.held.push(event);
  }

  /** The help must call {@link resume} when it is shown. */
  openHelp(): void {
    this.isOpening ||= !this.isHelpOpen;
    this.isHelpOpen = true;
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

/** Whether the key was pressed in a field, or in logs or a terminal. */
export function isTyped({ target }: KeyboardEvent): boolean {
  return target instanceof Element && target.closest("input, textarea, select, #panes") !== null;
}
