/** What this browser remembers for this page. The browser may block the storage, and then it remembers nothing. */

/** `sessionStorage` belongs to one tab. */
type Area = "localStorage" | "sessionStorage";

/** The tenants of a service share one origin, and so one storage. Each path has its own entries. */
export function storageKey(name: string): string {
  return `scope.${name}${new URL(".", document.baseURI).pathname.slice(0, -1)}`;
}

/** Empty if there is no such entry. */
export function recall(name: string, area: Area = "localStorage"): string {
  try {
    return globalThis[area].getItem(storageKey(name)) ?? "";
  } catch {
    return "";
  }
}

/** An empty text removes the entry. */
export function remember(name: string, text: string, area: Area = "localStorage"): void {
  try {
    if (text === "") globalThis[area].removeItem(storageKey(name));
    else globalThis[area].setItem(storageKey(name), text);
  } catch {
    // The storage is blocked or full.
  }
}
