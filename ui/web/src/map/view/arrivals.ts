/**
 * Keeps new nodes without edges off the map for a moment. The place of a node depends on its edges, and it never moves afterwards. But a
 * new container usually appears up to a second before its first connection.
 */
import type { Folding, MapNode } from "../../core/overview/folding";
import type { Graph } from "../../core/model/graph";

/** Maximum time that a new node waits for its first edge. */
export const EDGE_WAIT_MS = 1500;

/** Maximum number of names of removed nodes. When there are more, all are dropped. */
const REMOVED_MAX = 4000;

export class Arrivals {
  /** The waiting nodes of the topology. A stack waits if all its members wait. */
  private readonly waiting = new Set<string>();
  /** Boxes and names of removed nodes. The layout gives their places to new nodes with the same names, so these need not wait. */
  private readonly removed = new Set<string>();

  /** `onDue` is called when nodes have waited long enough. */
  constructor(private readonly onDue: () => void) {}

  /** Lets the nodes wait that are new in `after`. The nodes of the first map do not wait. */
  update(before: Folding, after: Folding): void {
    const { waiting, removed } = this;
    if (removed.size > REMOVED_MAX) removed.clear();
    if (before.shown.size === 0) return;
    for (const old of before.shown.values())
      if (!after.shown.has(old.id) && !this.waits(old)) removed.add(nameOf(old));
    const added: string[] = [];
    for (const node of after.shown.values()) {
      const old = before.shown.get(node.id);
      const hasPlace = old ? !this.waits(old) : removed.delete(nameOf(node));
      for (const id of node.members) {
        if (hasPlace) waiting.delete(id);
        else if (!before.standIns.has(id)) added.push(id);
      }
    }
    if (added.length === 0) return;
    for (const id of added) waiting.add(id);
    setTimeout(() => {
      if (added.filter((id) => waiting.delete(id)).length > 0) this.onDue();
    }, EDGE_WAIT_MS);
  }

  /** Ends the wait of all nodes. */
  clear(): void {
    this.waiting.clear();
  }

  /** The nodes on the map that can get a place now. */
  ready<T>(nodes: ReadonlyMap<string, T>, graph: Graph, folding: Folding): ReadonlyMap<string, T> {
    const { waiting } = this;
    for (const id of waiting) if (graph.degree(folding.standIns.get(id) ?? id) > 0) waiting.delete(id);
    return waiting.size === 0
      ? nodes
      : new Map([...nodes].filter(([id]) => !this.waits(folding.shown.get(id))));
  }

  private waits(node: MapNode | undefined): boolean {
    return node?.members.every((id) => this.waiting.has(id)) ?? false;
  }
}

function nameOf({ box, name }: MapNode): string {
  return `${box}\u0000${name}`;
}
