/**
 * Each node belongs to a box, and the nodes of a box are placed together. Most boxes have a title and a border. The nodes
 * without such a box are in {@link FREE}. Things outside the cluster are in {@link LEFT} if they are clients, and in
 * {@link RIGHT} if they are servers. These two are columns at the sides of the map, but see `map/layout/arrange.ts`.
 */

export const FREE = "";
export const LEFT = "<";
export const RIGHT = ">";

const TITLED = "=";

/** The box with this title. */
export function boxTitled(title: string): string {
  return TITLED + title;
}

/** The title of a box. Empty if it has none. Then it has no border either. */
export function titleOf(box: string): string {
  return box.startsWith(TITLED) ? box.slice(TITLED.length) : "";
}
