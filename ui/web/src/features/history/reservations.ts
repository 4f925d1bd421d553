/**
 * Keeps the places of nodes free while the page shows a time at which they do not exist. The layout still gets these nodes, but the map
 * does not draw them. So no other node takes their places, and the layout survives a moment without any node.
 */
import type { LayoutNode } from "../../map/layout/geometry";
import type { LayoutRequest } from "../../map/layout/messages";

/**
 * A layout keeps at least this many absent nodes, and a large one as many as it had nodes. Those that left first lose their places
 * first. Without a limit, short-lived processes would fill the map with empty places.
 */
export const ABSENT_MIN = 200;

/** Maximum number of layouts. The least recently used one is dropped first. */
const LAYOUTS_MAX = 12;

export class Reservations {
  private readonly layouts = new Map<string, { nodes: readonly LayoutNode[]; absentMax: number }>();

  /** Adds the absent nodes to a request. `last` is the request before it, which can be one of the live map. */
  complete(request: LayoutRequest, last: LayoutRequest | null): LayoutRequest {
    const known = this.layouts.get(request.layout);
    const shown = last?.layout === request.layout ? last.nodes : [];
    const absentMax = Math.max(known?.absentMax ?? shown.length, request.nodes.length, ABSENT_MIN);
    // The user asks for a new layout to get rid of empty places.
    const before = request.tidy ? [] : withAbsent(shown, known?.nodes ?? [], absentMax);
    const nodes = withAbsent(request.nodes, before, absentMax);
    this.layouts.delete(request.layout);
    this.layouts.set(request.layout, { nodes, absentMax });
    for (const layout of [...this.layouts.keys()].slice(0, -LAYOUTS_MAX)) this.layouts.delete(layout);
    return { ...request, nodes };
  }
}

/** `present`, followed by the other nodes of `before`. A replaced node is left out, so that its successor gets its place. */
function withAbsent(
  present: readonly LayoutNode[],
  before: readonly LayoutNode[],
  absentMax: number,
): LayoutNode[] {
  const nameOf = ({ box, name }: LayoutNode): string => `${box}\u0000${name}`;
  const [presentIds, beforeIds] = [new Set(present.map(({ id }) => id)), new Set(before.map(({ id }) => id))];
  const arrived = new Map<string, number>();
  for (const node of present)
    if (!beforeIds.has(node.id)) arrived.set(nameOf(node), (arrived.get(nameOf(node)) ?? 0) + 1);
  const absent = before.filter((node) => {
    if (presentIds.has(node.id)) return false;
    const successors = arrived.get(nameOf(node)) ?? 0;
    arrived.set(nameOf(node), successors - 1);
    return successors <= 0;
  });
  return [...present, ...absent.slice(0, absentMax)];
}
