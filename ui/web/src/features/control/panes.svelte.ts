/** The open panes at the bottom of the page, and how they move to their own windows. */
import { tick } from "svelte";
import { formatPaneHash, targetKey, type Pane } from "./pane";
import type { TerminalSession } from "./terminal/session";

export interface OpenPane extends Pane {
  /** A number that no other pane of this window has. */
  key: number;
  /** Width, relative to the other panes. */
  share: number;
  /** The element that had the focus before the pane was opened. It gets the focus again when the pane is closed. */
  opener: Element | null;
}

/** What a terminal gives to the window to which it moves. */
export interface Handover {
  command: readonly string[];
  /** `null` if the terminal has not been connected yet. */
  session: TerminalSession | null;
  /** The content of the terminal, as output that draws the same content in another terminal. */
  content: string;
  /** Whether the program has a terminal on its host. */
  hasTerminal: boolean;
}

/** Maximum number of panes. With more panes, each one would be too narrow to read. */
const PANES_MAX = 8;

declare global {
  interface Window {
    /** Gives a pane to the window that was opened for it. Only windows of the same origin can call this. */
    scopeHandOver?: (key: number) => Promise<Handover | null>;
  }
}

export class Panes {
  list = $state.raw<readonly OpenPane[]>([]);
  /** The pane that was opened last gets the focus. */
  newest = $state(0);
  /** Whether the browser has refused to open a window. */
  isBlocked = $state(false);
  /** The open terminals: the keys of their panes, and the functions that prepare their handover. */
  private terminals: readonly { key: number; prepare: () => Promise<Handover> }[] = [];
  private lastKey = 0;

  constructor() {
    window.scopeHandOver = (key) => this.handOver(key);
  }

  readonly isFull = $derived(this.list.length >= PANES_MAX);

  /** Opens a pane. Logs and descriptions that are already open only get the focus, unless they have to show a problem. */
  open(pane: Pane): void {
    const isShared = pane.action === "logs" || pane.action === "inspect";
    const same = this.list.find(
      (open) => open.action === pane.action && targetKey(open.target) === targetKey(pane.target),
    );
    if (same && pane.problem) this.list = this.list.filter((open) => open !== same);
    else if (isShared && same) {
      // The focus moves only when `newest` changes, but this pane can already be the newest. So the value is reset first.
      this.newest = 0;
      void tick().then(() => (this.newest = same.key));
      return;
    }
    if (this.isFull) return;
    this.lastKey += 1;
    this.newest = this.lastKey;
    const opener = document.activeElement;
    this.list = [...this.list, { ...pane, key: this.lastKey, share: 1, opener }];
  }

  close(key: number): void {
    const opener = this.list.find((pane) => pane.key === key)?.opener;
    this.list = this.list.filter((pane) => pane.key !== key);
    this.isBlocked = false;
    if (opener instanceof HTMLElement) opener.focus();
  }

  closeAll(): void {
    this.list = [];
  }

  /** Opens a window for a pane. The pane disappears here when the window has taken it over. */
  move(pane: OpenPane): void {
    this.isBlocked = window.open(formatPaneHash(pane, pane.key), "", "popup,width=900,height=600") === null;
  }

  /**
   * Moves the border between pane `index` and the next one. `delta` is the distance, as a fraction of the width of all
   * panes.
   */
  moveBorder(index: number, delta: number): void {
    const [left, right] = [this.list[index], this.list[index + 1]];
    if (!left || !right) return;
    const total = this.list.reduce((sum, pane) => sum + pane.share, 0);
    const least = total / 10;
    const room = left.share + right.share;
    const share = Math.min(
      Math.max(left.share + delta * total, Math.min(least, room / 2)),
      Math.max(room - least, room / 2),
    );
    this.list = this.list.map((pane) =>
      pane === left ? { ...pane, share } : pane === right ? { ...pane, share: room - share } : pane,
    );
  }

  /** Registers a terminal that can move to another window. Returns a function that removes it. */
  offer(key: number, prepare: () => Promise<Handover>): () => void {
    const terminal = { key, prepare };
    this.terminals = [...this.terminals, terminal];
    return () => (this.terminals = this.terminals.filter((other) => other !== terminal));
  }

  private async handOver(key: number): Promise<Handover | null> {
    const terminal = this.terminals.find((open) => open.key === key);
    const handover = terminal ? await terminal.prepare() : null;
    this.close(key);
    return handover;
  }
}

/**
 * Takes a pane from the window that has opened this window. `null` if there is nothing to take, for example after a reload.
 */
export async function takeOver(key: number): Promise<Handover | null> {
  try {
    const opener = window.opener as Window | null;
    return (await opener?.scopeHandOver?.(key)) ?? null;
  } catch {
    // The opener is a page of another origin.
    return null;
  }
}
