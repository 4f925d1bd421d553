/**
 * Copies a text to the clipboard. Returns whether this was possible.
 *
 * Browsers offer `navigator.clipboard` only to encrypted pages and to pages of the same machine. Most peers serve neither, so
 * the older way is the fallback.
 */
export async function copyText(text: string): Promise<boolean> {
  if (text === "") return false;
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    return copySelected(text);
  }
}

/** Selects the text in an invisible field and copies the selection. The focus returns to where it was. */
function copySelected(text: string): boolean {
  const focused = document.activeElement;
  const field = document.createElement("textarea");
  field.value = text;
  field.className = "hidden-visually";
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  if (focused instanceof HTMLElement) focused.focus();
  return isCopied;
}
