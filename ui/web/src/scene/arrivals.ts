/**
 * Keeps new nodes without edges off the map for a moment. The place of a node depends on its edges, and it never moves afterwards. But a
 * new container usually appears up to a second before its first connection.
 */
import type { Graph } from "../model/graph";

/** Maximum time that a new node waits for its first edge. */
export const EDGE_WAIT_MS = 1500;

export class Arrivals {
  private readonly waiting = new Set<string>();

  /** `onDue` is called when nodes have waited long enough. */
  constructor(private readonly onDue: () => void) {}

  add(ids: readonly string[]): void {
    for (const id of ids) this.waiting.add(id);
    if (ids.length === 0) return;
    setTimeout(() => {
      if (ids.filter((id) => this.waiting.delete(id)).length > 0) this.onDue();
    }, EDGE_WAIT_MS);
  }

  /** The nodes that can get a place now. */
  ready<T>(nodes: ReadonlyMap<string, T>, graph: Graph): ReadonlyMap<string, T> {
    for (const id of this.waiting) if (!nodes.has(id) || graph.degree(id) > 0) this.waiting.delete(id);
    return this.waiting.size === 0 ? nodes : new Map([...nodes].filter(([id]) => !this.waiting.has(id)));
  }
}
