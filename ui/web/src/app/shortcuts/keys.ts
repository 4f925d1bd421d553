/** Decides which command a key runs, and how keys are written. */
import type { Command } from "../../features/commands/command";

const NAMES: Readonly<Record<string, string>> = {
  Escape: "esc",
  ArrowLeft: "←",
  ArrowRight: "→",
  "-": "−",
};

/** Without `hasSingleKeys`, only keys that write no character run commands (WCAG 2.1.4). */
export function commandOfKey(
  commands: readonly Command[],
  event: KeyboardEvent,
  hasSingleKeys: boolean,
): Command | undefined {
  const key = latinKey(event);
  if (isCombination(event, key) || !isUsable(key, hasSingleKeys)) return undefined;
  return commands.find(({ keys, isDisabled }) => !isDisabled && keys.includes(key));
}

/** The key of a command as the page shows it. Empty if it has none that works. */
export function keyLabel({ keys }: Command, hasSingleKeys: boolean): string {
  const key = keys.find((one) => isUsable(one, hasSingleKeys)) ?? "";
  return NAMES[key] ?? (/^[A-Z]$/.test(key) ? `shift+${key.toLowerCase()}` : key);
}

/** Does to a field what a key would have done. Browsers write no text for an event that a script sends. */
export function typeInto(field: HTMLInputElement, event: KeyboardEvent): void {
  const { key } = event;
  if (isCombination(event, key)) return;
  if (key.length > 1 && key !== "Backspace") {
    field.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
    return;
  }
  field.value = key === "Backspace" ? field.value.slice(0, -1) : field.value + key;
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

/** For a letter of another script, such as Cyrillic, this is the Latin letter at the same place. */
function latinKey({ key, code, shiftKey }: KeyboardEvent): string {
  const letter = /^Key([A-Z])$/.exec(code)?.[1];
  if (!letter || !/^(?!\p{Script=Latin})[\p{L}\p{M}]/u.test(key)) return key;
  return shiftKey ? letter : letter.toLowerCase();
}

function isUsable(key: string, hasSingleKeys: boolean): boolean {
  return hasSingleKeys || key.length > 1;
}

/**
 * Whether a modifier makes the key a shortcut of the browser or the system. Many layouts need Shift, AltGr or Option for symbols
 * such as `<`. Windows reports AltGr as Ctrl and Alt, and macOS reports Option as Alt.
 */
function isCombination({ ctrlKey, altKey, metaKey }: KeyboardEvent, key: string): boolean {
  const isSymbol = /^[^a-z\d ]$/i.test(key);
  return metaKey || (altKey ? !isSymbol : ctrlKey);
}
