/** Recognises the key presses of an input method editor (IME). */

/**
 * Whether the key belongs to an input method, as for Japanese, where Enter accepts a word and Escape discards it. Safari ends the
 * composition before it reports the key, so only the key code shows this.
 */
export function isComposing(event: KeyboardEvent): boolean {
  return event.isComposing || event.keyCode === 229;
}
