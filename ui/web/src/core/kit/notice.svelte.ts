/** A short message that disappears by itself, such as the result of an export. `NoticeLine.svelte` shows it. */

type Kind = "busy" | "done" | "problem";

/** How long a text is shown. It is long enough to read the longest one. A busy text stays until the next one replaces it. */
const SHOWN_MS = { done: 6000, problem: 15_000 };

class Notice {
  text = $state("");
  kind = $state<Kind>("done");
  private timer: ReturnType<typeof setTimeout> | undefined;

  show(text: string, kind: Kind): void {
    [this.text, this.kind] = [text, kind];
    clearTimeout(this.timer);
    if (kind !== "busy") this.timer = setTimeout(() => this.clear(), SHOWN_MS[kind]);
  }

  clear(): void {
    this.text = "";
  }
}

export const notice = new Notice();
