/** The traffic of each node: the sum over all its edges. */
import { edgeKey } from "../protocol/ids";
import type { EdgeStats, StatsByEdge } from "../protocol/edges";
import type { Graph } from "./graph";

/** Numbers of one or several connections, as one node sees them. `null` if unknown. */
export interface Traffic {
  /** Number of connections that are open now. */
  open: number | null;
  /** Bytes per second that the node sends. */
  sent: number | null;
  /** Bytes per second that the node receives. */
  received: number | null;
}

/** The sum of each number. It is `null` if the number is unknown everywhere. */
export function total(rows: readonly Traffic[]): Traffic {
  const sum = (of: (row: Traffic) => number | null): number | null =>
    rows.reduce<number | null>((before, row) => add(before, of(row)), null);
  return { open: sum((row) => row.open), sent: sum((row) => row.sent), received: sum((row) => row.received) };
}

function add(a: number | null, b: number | null): number | null {
  return a === null ? b : a + (b ?? 0);
}

/** Returns a function that gives the traffic of a node. It sums up the edges of each node only once. */
export function nodeTraffic(graph: Graph, stats: StatsByEdge): (id: string) => Traffic {
  const known = new Map<string, Traffic>();
  return (id) => {
    const traffic = known.get(id) ?? trafficOf(id, graph, stats);
    known.set(id, traffic);
    return traffic;
  };
}

/** Edge statistics are those of the client, so the server sees them mirrored. */
function trafficOf(id: string, graph: Graph, stats: StatsByEdge): Traffic {
  const { servers, clients } = graph.of(id);
  const found = (edges: (EdgeStats | undefined)[]): EdgeStats[] => edges.filter((edge) => edge !== undefined);
  const outgoing = found(servers.map((server) => stats.get(edgeKey(id, server))));
  const incoming = found(clients.map((client) => stats.get(edgeKey(client, id))));
  return total([
    ...outgoing,
    ...incoming.map(({ open, sent, received }) => ({ open, sent: received, received: sent })),
  ]);
}
