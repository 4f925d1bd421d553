/** The default limits of Mermaid: `maxEdges` and `maxTextSize`. A diagram cannot raise them itself. */
const EDGES_MAX = 500;
const CHARS_MAX = 50_000;

/** Whether Mermaid would show an error instead of this diagram. Names cannot contain an arrow, because the peer escapes them. */
export function exceedsMermaid(text: string): boolean {
  return text.length > CHARS_MAX || text.split("-->").length - 1 > EDGES_MAX;
}
