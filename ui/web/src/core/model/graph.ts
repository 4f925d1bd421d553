/** The connections between the nodes of a map. */
import type { NodeSummary } from "../protocol/protocol";
import { each, type Steps } from "../steps";

export interface Neighbours {
  /** Ids of the nodes that this node connects to, without the node itself. */
  servers: string[];
  /** Ids of the nodes that connect to this node, without the node itself. */
  clients: string[];
}

const NONE: Neighbours = { servers: [], clients: [] };

/** Neighbours of each node in both directions. Edges to nodes that are not on the map are ignored. */
export class Graph {
  private readonly links = new Map<string, Neighbours>();
  /** Nodes that connect to themselves. */
  readonly loops = new Set<string>();
  /** Number of edges, including loops. */
  edgeCount = 0;

  static *build(nodes: ReadonlyMap<string, NodeSummary>): Steps<Graph> {
    const graph = new Graph();
    yield* each(nodes.keys(), (id) => graph.links.set(id, { servers: [], clients: [] }));
    yield* each(nodes.values(), (node) => graph.addEdges(node));
    return graph;
  }

  private addEdges({ id, adjacency }: NodeSummary): void {
    for (const target of new Set(adjacency)) {
      const to = this.links.get(target);
      if (!to) continue;
      this.edgeCount += 1;
      if (target === id) {
        this.loops.add(target);
        continue;
      }
      this.of(id).servers.push(target);
      to.clients.push(id);
    }
  }

  of(id: string): Neighbours {
    return this.links.get(id) ?? NONE;
  }

  degree(id: string): number {
    const { servers, clients } = this.of(id);
    return servers.length + clients.length;
  }

  /** The servers and the clients of a node. */
  neighbours(id: string): string[] {
    const { servers, clients } = this.of(id);
    return [...servers, ...clients];
  }

  /** The ids of the node and of all nodes that are at most `hops` edges away, in either direction. */
  neighbourhood(id: string, hops = 1): Set<string> {
    return new Set(breadthFirst(id, (one) => this.neighbours(one), hops).keys());
  }

  /**
   * The nodes of a shortest path between two nodes. Empty if there is none. A path whose edges all have one direction is
   * preferred, because requests travel along it.
   */
  path(from: string, to: string): string[] {
    const directions = [
      (id: string) => this.of(id).servers,
      (id: string) => this.of(id).clients,
      (id: string) => this.neighbours(id),
    ];
    const before = directions
      .map((next) => breadthFirst(from, next, Infinity))
      .find((reached) => reached.has(to));
    const path: string[] = [];
    for (let id = before && to; id !== undefined; id = before?.get(id)) path.push(id);
    return path.reverse();
  }
}

/** Each node that is at most `hops` steps away from `start`, with the node before it on a shortest path. */
function breadthFirst(
  start: string,
  next: (id: string) => string[],
  hops: number,
): Map<string, string | undefined> {
  const before = new Map<string, string | undefined>([[start, undefined]]);
  const queue = [{ id: start, distance: 0 }];
  for (const { id, distance } of queue) {
    if (distance >= hops) break;
    for (const other of next(id)) {
      if (before.has(other)) continue;
      before.set(other, id);
      queue.push({ id: other, distance: distance + 1 });
    }
  }
  return before;
}

/**
 * Selects at most `max` nodes for the list that keyboards and screen readers use, and sorts them by name. If the map has
 * more nodes, those that match the search are selected first, then those with the most neighbours.
 */
export function listedNodes(
  nodes: ReadonlyMap<string, NodeSummary>,
  graph: Graph,
  found: ReadonlySet<string> | null,
  max: number,
): NodeSummary[] {
  // Scores are small whole numbers, so buckets are faster than sorting.
  const byScore = new Map<number, NodeSummary[]>();
  for (const node of nodes.values()) {
    const score = (found?.has(node.id) ? 1e9 : 0) + graph.degree(node.id);
    if (!byScore.get(score)?.push(node)) byScore.set(score, [node]);
  }
  const chosen = [...byScore]
    .sort(([a], [b]) => b - a)
    .flatMap(([, same]) => same.slice(0, max))
    .slice(0, max);
  return chosen.sort((a, b) => a.label.localeCompare(b.label) || (a.id < b.id ? -1 : 1));
}
