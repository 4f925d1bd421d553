/** The nodes and edges of a view as rows for a spreadsheet, and as JSON. */
import { edgeKey } from "../../core/protocol/ids";
import type { EdgeStats, StatsByEdge } from "../../core/protocol/edges";
import type { NodeSummary } from "../../core/protocol/protocol";
import { shareStrings } from "./strings";

type Nodes = ReadonlyMap<string, NodeSummary>;

interface Edge {
  client: NodeSummary;
  server: NodeSummary;
  stats: EdgeStats | undefined;
}

/** The nodes in the order of their names, so that two files can be compared. */
export function byName(nodes: Nodes): NodeSummary[] {
  return [...nodes.values()].sort((a, b) => a.label.localeCompare(b.label, "en") || (a.id < b.id ? -1 : 1));
}

/** The head, and one row for each edge. */
export function connectionRows(nodes: Nodes, stats: StatsByEdge): string[][] {
  const rows = edgesOf(nodes, stats).map(({ client, server, stats }) => [
    client.label,
    hostsOf(client),
    server.label,
    hostsOf(server),
    stats?.ports?.join(" ") ?? "",
    ...[stats?.open, stats?.sent, stats?.received].map((value) => String(value ?? "")),
  ]);
  return [[...shareStrings.connectionColumns], ...rows];
}

/** docs/guides/the-page.md describes the fields. */
export function nodesAndEdges(nodes: Nodes, stats: StatsByEdge): { nodes: object[]; edges: object[] } {
  return {
    nodes: byName(nodes).map((node) => ({
      id: node.id,
      label: node.label,
      pseudo: node.pseudo,
      stale: node.stale !== null,
      troubles: node.troubles,
      parents: node.parents,
      metadata: Object.fromEntries(node.metadata.map(({ id, value }) => [id, value])),
      labels: Object.fromEntries(node.labels.map(({ name, value }) => [name, value])),
      metrics: Object.fromEntries(
        node.metrics.map(({ id, value, valueEmpty }) => [id, valueEmpty ? null : value]),
      ),
    })),
    edges: edgesOf(nodes, stats).map(({ client, server, stats }) => ({
      source: client.id,
      target: server.id,
      ports: stats?.ports ?? [],
      open: stats?.open ?? null,
      sent: stats?.sent ?? null,
      received: stats?.received ?? null,
    })),
  };
}

/** The edges that have both ends among the nodes. */
function edgesOf(nodes: Nodes, stats: StatsByEdge): Edge[] {
  return byName(nodes).flatMap((client) =>
    client.adjacency.toSorted().flatMap((id) => {
      const server = nodes.get(id);
      return server ? [{ client, server, stats: stats.get(edgeKey(client.id, id)) }] : [];
    }),
  );
}

function hostsOf({ parents }: NodeSummary): string {
  return parents.flatMap(({ topologyId, label }) => (topologyId === "hosts" ? [label] : [])).join(" ");
}
