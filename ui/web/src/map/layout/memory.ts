/** Stores the last layouts in the browser, so that a reload keeps all positions. */
import { recall, remember } from "../../core/browser/storage";
import type { LayoutReply, LayoutRequest, StoredLayout } from "./messages";

/** Other distances or fields need another number. */
const ENTRY = "layouts-2";
/** Maximum number of nodes in all layouts together, at about 200 bytes each. The oldest layouts are dropped first. */
const NODES_MAX = 2000;

export function storedLayout(request: LayoutRequest): StoredLayout | undefined {
  return all().find(({ key }) => key === keyOf(request));
}

export function storeLayout(request: LayoutRequest, { xy, areas, removed }: LayoutReply): void {
  if (request.nodes.length > NODES_MAX || request.nodes.length === 0) return;
  const key = keyOf(request);
  const places = request.nodes.map(({ id, name, box }, i) => [
    id,
    { name, box, x: xy[2 * i], y: xy[2 * i + 1] },
  ]);
  let room = NODES_MAX - places.length - removed.places.length;
  const fits = (other: StoredLayout): boolean =>
    (room -= other.places.length + other.removed.places.length) >= 0;
  const older = all().filter((other) => other.key !== key && fits(other));
  remember(ENTRY, JSON.stringify([{ key, places, areas, removed }, ...older]));
}

/** The names of the containers must not outlast a logout. */
export function forgetLayouts(): void {
  remember(ENTRY, "");
}

/** A phone has one layout for each orientation. */
function keyOf({ layout, aspect }: LayoutRequest): string {
  return `${layout} ${aspect < 1 ? "high" : "wide"}`;
}

function all(): StoredLayout[] {
  try {
    return (JSON.parse(recall(ENTRY)) as StoredLayout[]).filter(({ places, areas, removed }) =>
      [places, areas, removed.places, removed.areas].every(Array.isArray),
    );
  } catch {
    return [];
  }
}
