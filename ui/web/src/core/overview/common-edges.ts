/**
 * Finds the edges that nearly every node has: those to itself, to a DNS server, from a metrics scraper or a health checker, and those of any other
 * hub. They would hide the structure of the application. So they do not affect the layout, and the map draws them only while they fail
 * or are highlighted. A badge at the hub counts them.
 */
import { FREE } from "./box-names";
import { edgeKey } from "../protocol/ids";
import type { StatsByEdge } from "../protocol/edges";
import { isOutside, type Folding } from "./folding";
import type { Graph, Neighbours } from "../model/graph";
import type { NodeSummary } from "../protocol/protocol";
import { each, type Steps } from "../steps";

/** A node is a hub if it has more clients than this, or more servers, unless these are most of the edges on the map. */
const NEIGHBOURS_MAX = 12;

/** More lines than this cannot be followed in any case, also at a card. */
const LINES_MAX = 40;

/** It is also a hub if its clients, or its servers, are in more other groups than this. */
const GROUPS_MAX = 4;

/** A monitor is a hub if it has more neighbours than this. */
const ROUTINE_MAX = 2;

const DNS_PORT = 53;

/** Images and programs that scrape metrics or check health. The diagnosis has the same pattern. */
const MONITORS =
  /^(prometheus|vmagent|victoria-metrics|telegraf|alloy|otelcol.*|opentelemetry-collector.*|metricbeat|netdata|(prometheus-)?(blackbox|postgres|mysqld|redis|mongodb|memcached)[-_]exporter|uptime-kuma|gatus|kubelet|metrics-server)$/;

export function isMonitor({ rank }: NodeSummary): boolean {
  return MONITORS.test(rank.split("/").at(-1) ?? "");
}

export interface CommonEdges {
  /** By {@link edgeKey}. */
  keys: ReadonlySet<string>;
  /** The numbers of the common edges of each hub. */
  hubs: ReadonlyMap<string, Record<keyof Neighbours, number>>;
}

export const NO_COMMON_EDGES: CommonEdges = { keys: new Set(), hubs: new Map() };

/** All ids are those of the nodes on the map. The edges of the `centres` of a focus are never common. */
export function* commonEdges(
  nodes: ReadonlyMap<string, NodeSummary>,
  graph: Graph,
  { shown }: Folding,
  stats: StatsByEdge,
  centres: ReadonlySet<string> = new Set(),
): Steps<CommonEdges> {
  const keys = new Set<string>();
  const hubs = new Map<string, Record<keyof Neighbours, number>>();
  for (const id of graph.loops) if (!centres.has(id)) keys.add(edgeKey(id, id));

  yield* each(nodes.values(), (node) => {
    const { id } = node;
    if (centres.has(id)) return;
    // Edges to the outside cross the whole map. For them, each node without a box counts as a group.
    const groupOf = (other: string): string | undefined => {
      const { part, box } = shown.get(other) ?? {};
      return part || (box === FREE && isOutside(node)) ? other : box;
    };
    const common = (all: readonly string[], routine: readonly string[]): readonly string[] => {
      if (all.length > LINES_MAX) return all;
      if (all.length <= ROUTINE_MAX || shown.get(id)?.part) return [];
      const foreign = all.filter((other) => groupOf(other) !== groupOf(id));
      if (all.length > NEIGHBOURS_MAX && 2 * all.length <= graph.edgeCount) return all;
      if (routine.length > ROUTINE_MAX) return routine;
      return new Set(foreign.map(groupOf)).size > GROUPS_MAX ? foreign : [];
    };
    const isOther = (other: string): boolean => !centres.has(other);
    const [clients, servers] = [graph.of(id).clients.filter(isOther), graph.of(id).servers.filter(isOther)];
    const isLookup = (client: string): boolean =>
      stats.get(edgeKey(client, id))?.ports?.join() === String(DNS_PORT);
    const from = [...new Set([...common(clients, []), ...clients.filter(isLookup)])];
    const to = common(servers, isMonitor(node) ? servers : []);
    for (const client of from) keys.add(edgeKey(client, id));
    for (const server of to) keys.add(edgeKey(id, server));
    if (from.length + to.length > 0) hubs.set(id, { clients: from.length, servers: to.length });
  });
  return { keys, hubs };
}
