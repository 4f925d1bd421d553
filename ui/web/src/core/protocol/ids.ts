/** The forms of node ids, and the keys of edges. */

/** Endings of node ids. */
export const HOST = ";<host>";
export const CONTAINER = ";<container>";

/** The beginning of the ID of a systemd unit or a program. */
export const HOST_WORKLOAD = "unit-";

/** A unique key for an edge. The two ids are separated by NUL, a character that ids never contain. */
export function edgeKey(from: string, to: string): string {
  return `${from}\u0000${to}`;
}

/** The source and the target of an edge. */
export function endsOf(key: string): [string, string] {
  const [source = "", target = ""] = key.split("\u0000");
  return [source, target];
}
