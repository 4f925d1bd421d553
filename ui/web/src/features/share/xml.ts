const ENTITIES: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };

/**
 * Escapes a text for the content of an element, or for an attribute in double quotes. XML forbids some characters even if they are
 * escaped, so these are replaced.
 */
export function escapeXml(text: string): string {
  return text.replace(/[&<>"\p{Cc}\p{Cs}\uFFFE\uFFFF]/gu, (char) => ENTITIES[char] ?? "\uFFFD");
}
