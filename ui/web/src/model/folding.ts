/**
 * Reduces the nodes of a topology to those on the map. Similar nodes with the same neighbours become one node, a stack. So five
 * workers that all use redis are `worker ×5`. The map and the layout do not know what a stack is: for them it is a node.
 */
import { boxTitled, FREE, LEFT, RIGHT, titleOf } from "../layout/boxes";
import { edgeKey } from "../layout/geometry";
import type { EdgeStats, StatsByEdge } from "./edges";
import type { Graph } from "./graph";
import { groupOf, type Grouping } from "./grouping";
import type { Metric, NodeSummary } from "./protocol";
import { statusOf } from "./status";
import { strings } from "../strings";

/** Minimum number of nodes in a stack. */
const STACK_MIN = 2;

/**
 * If a box has more nodes of one image without edges than this, they become a stack even if their names differ. Otherwise they
 * would hide the nodes that have edges.
 */
const IDLE_MAX = 6;

export interface MapNode {
  /** Id of the node, or of a stack. */
  id: string;
  /** The nodes that it stands for. */
  members: readonly string[];
  label: string;
  /** Whether to leave out the second line of the label, because it is the same for all nodes. */
  isMinorHidden: boolean;
  /** See `LayoutNode`. */
  name: string;
  box: string;
  /** Ids of the nodes on the map that it connects to. */
  adjacency: string[];
}

export interface Folding {
  /** The nodes on the map, by id. */
  readonly shown: ReadonlyMap<string, MapNode>;
  /** For each node, the id of the node that stands for it on the map. Usually this is the node itself. */
  readonly standIns: ReadonlyMap<string, string>;
  /** For each box whose nodes are all on one host, this host. Empty if the cluster has only one host. */
  readonly hosts: ReadonlyMap<string, string>;
}

export const NOTHING_SHOWN: Folding = { shown: new Map(), standIns: new Map(), hosts: new Map() };

/** `opened` has the ids of stacks whose nodes are shown one by one. */
export function fold(
  nodes: ReadonlyMap<string, NodeSummary>,
  graph: Graph,
  grouping: Grouping,
  opened: readonly string[] = [],
): Folding {
  const isGrouped = [...nodes.values()].some((node) => groupOf(node, grouping) !== "");
  const kinds = new Map(
    [...nodes.values()].map((node) => [node.id, kindOf(node, graph, grouping, isGrouped)]),
  );
  const groups = [...groupSimilar(nodes, graph, kinds)];
  const standIns = new Map<string, string>();
  const taken = new Set<string>();
  const found = groups.flatMap(([, members]): { id: string; members: string[] }[] => {
    const [first = ""] = members;
    const id = stackId(kinds.get(first), taken);
    if (members.length >= STACK_MIN) taken.add(id);
    if (taken.has(id) && !opened.includes(id)) return [{ id, members }];
    return members.map((one) => ({ id: one, members: [one] }));
  });
  for (const { id, members } of found) for (const member of members) standIns.set(member, id);
  const replicas = countBy([...kinds.values()].map((kind) => kind.key));
  const hosts = hostsOfBoxes(nodes, kinds);
  const hasOneHost = grouping === "host" || new Set(hosts.values()).size === 1;
  const shown = new Map<string, MapNode>();
  for (const { id, members } of found) {
    const [first = ""] = members;
    const kind = kinds.get(first);
    const node = nodes.get(first);
    if (!kind || !node) continue;
    const adjacency = new Set(members.flatMap((member) => nodes.get(member)?.adjacency ?? []));
    shown.set(id, {
      id,
      members,
      label: id === first ? labelOf(node, kind, replicas) : stackLabel(members, kinds, node),
      isMinorHidden: hasOneHost || hosts.get(kind.box) !== "",
      name: kind.stem,
      box: kind.box,
      adjacency: [...new Set([...adjacency].flatMap((target) => standIns.get(target) ?? []))],
    });
  }
  return { shown, standIns, hosts: hasOneHost ? new Map() : hosts };
}

/** The ids on the map that stand only for new nodes. An opened stack is not new. Neither are the nodes of the first map. */
export function newOnMap(before: Folding, { shown }: Folding): string[] {
  if (before.shown.size === 0) return [];
  const isNew = ({ members }: MapNode): boolean => !members.some((member) => before.standIns.has(member));
  return [...shown.values()].filter(isNew).map(({ id }) => id);
}

/** What nodes of a stack have in common. */
interface Kind {
  box: string;
  /** The node's name without the name of its box and without the number of the replica. */
  stem: string;
  /** Unique for each combination of box, image and stem. */
  key: string;
}

const SEPARATOR = "\u0001";

function kindOf(node: NodeSummary, graph: Graph, grouping: Grouping, isGrouped: boolean): Kind {
  const box = boxOf(node, graph, grouping, isGrouped);
  const stem = withoutBox(node.label, titleOf(box)).replace(REPLICA, "");
  return { box, stem, key: [box, node.rank, stem].join(SEPARATOR) };
}

/** The number of a replica at the end of a name: `worker-2`, or `worker.2.x3k…` in a Swarm. */
const REPLICA = /[-_.]\d+(\.[a-z0-9]{20,})?$/;

function boxOf(node: NodeSummary, graph: Graph, grouping: Grouping, isGrouped: boolean): string {
  if (node.pseudo && node.shape === "cloud") {
    const { clients, servers } = graph.of(node.id);
    return servers.length > clients.length ? LEFT : RIGHT;
  }
  return isGrouped ? boxTitled(groupOf(node, grouping) || strings.ungrouped) : FREE;
}

/** Removes the title of the box from a name: `shop-api-1` becomes `api-1` in the box `shop`. */
function withoutBox(label: string, title: string): string {
  const isPrefix = title !== "" && label.startsWith(title) && /^[-_.]./.test(label.slice(title.length));
  return isPrefix ? label.slice(title.length + 1) : label;
}

/** Groups the nodes that can form a stack, by a key. Other nodes are alone in their group. */
function groupSimilar(
  nodes: ReadonlyMap<string, NodeSummary>,
  graph: Graph,
  kinds: ReadonlyMap<string, Kind>,
): Map<string, string[]> {
  const imageOf = (node: NodeSummary): string => [kinds.get(node.id)?.box ?? "", node.rank].join(SEPARATOR);
  const idle = countBy([...nodes.values()].filter(({ id }) => graph.degree(id) === 0).map(imageOf));
  const groups = new Map<string, string[]>();
  for (const node of nodes.values()) {
    const { clients, servers } = graph.of(node.id);
    const kind = kinds.get(node.id)?.key ?? "";
    const keys = (ids: readonly string[]): string[] =>
      [...new Set(ids.map((id) => kinds.get(id)?.key ?? ""))].sort();
    const isIdle = clients.length + servers.length === 0;
    // Only processes and containers have parents. Two hosts are never the same.
    const key =
      node.parents.length === 0 || node.stack
        ? node.id
        : isIdle && (idle.get(imageOf(node)) ?? 0) > IDLE_MAX
          ? imageOf(node)
          : [kind, ...keys(clients), "", ...keys(servers)].join("\u0002");
    const group = groups.get(key);
    if (group) group.push(node.id);
    else groups.set(key, [node.id]);
  }
  return groups;
}

/** The id of a stack. It does not depend on the members, so it stays the same when their number changes. */
function stackId(kind: Kind | undefined, taken: ReadonlySet<string>): string {
  const id = `stack:${kind?.key ?? ""}`;
  let number = 1;
  while (taken.has(number === 1 ? id : `${id}${SEPARATOR}${number}`)) number += 1;
  return number === 1 ? id : `${id}${SEPARATOR}${number}`;
}

function countBy(keys: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
  return counts;
}

/** For each box, the host of its nodes. Empty if they are on several hosts. */
function hostsOfBoxes(
  nodes: ReadonlyMap<string, NodeSummary>,
  kinds: ReadonlyMap<string, Kind>,
): Map<string, string> {
  const hosts = new Map<string, string>();
  for (const { id, parents } of nodes.values()) {
    const box = kinds.get(id)?.box ?? "";
    const host = parents.find(({ topologyId }) => topologyId === "hosts")?.label;
    if (host !== undefined) hosts.set(box, (hosts.get(box) ?? host) === host ? host : "");
  }
  return hosts;
}

/** The name of a node without that of its box. Without the number, if there is only one container of its service. */
function labelOf(node: NodeSummary, { box, stem, key }: Kind, replicas: ReadonlyMap<string, number>): string {
  const isService = node.metadata.some(({ id }) => id === "compose_service" || id === "swarm_service");
  return isService && replicas.get(key) === 1 ? stem : withoutBox(node.label, titleOf(box));
}

function stackLabel(
  members: readonly string[],
  kinds: ReadonlyMap<string, Kind>,
  first: NodeSummary,
): string {
  const stems = new Set(members.map((member) => kinds.get(member)?.stem ?? ""));
  const [stem = ""] = stems;
  const image = first.rank.split("/").pop() ?? "";
  return `${stems.size === 1 ? stem : image} ×${members.length}`;
}

/** The summaries of the nodes on the map. Those of single nodes are the same objects as long as the node does not change. */
export class MapNodes {
  private readonly cache = new WeakMap<NodeSummary, NodeSummary>();

  constructor(readonly folding: Folding) {}

  of(nodes: ReadonlyMap<string, NodeSummary>): Map<string, NodeSummary> {
    const found = new Map<string, NodeSummary>();
    for (const shown of this.folding.shown.values()) {
      const members = shown.members.flatMap((id) => nodes.get(id) ?? []);
      const [first] = members;
      if (first)
        found.set(shown.id, shown.id === first.id ? this.single(shown, first) : stackOf(shown, members));
    }
    return found;
  }

  private single(shown: MapNode, node: NodeSummary): NodeSummary {
    const known = this.cache.get(node);
    if (known) return known;
    const isHost = node.parents.some(
      ({ topologyId, label }) => topologyId === "hosts" && label === node.labelMinor,
    );
    const labelMinor = shown.isMinorHidden && isHost ? "" : node.labelMinor;
    const made = { ...node, label: shown.label, labelMinor, adjacency: shown.adjacency };
    this.cache.set(node, made);
    return made;
  }
}

function stackOf({ id, label, adjacency }: MapNode, members: readonly NodeSummary[]): NodeSummary {
  const [first, ...others] = members;
  if (!first) throw new RangeError(`the stack ${id} is empty`);
  const running = members.filter((node) => statusOf(node, 0).runState === "running");
  const silent = members.filter(({ stale }) => stale);
  const all = members.length;
  const notes = [
    running.length < all && running.length > 0 ? `${all - running.length} stopped` : "",
    silent.length < all && silent.length > 0 ? `${silent.length} silent` : "",
  ];
  return {
    ...first,
    id,
    label,
    labelMinor: notes.filter((note) => note !== "").join(" · "),
    stack: true,
    stale: silent.length === all ? first.stale : null,
    metadata: (running[0] ?? first).metadata,
    metrics: first.metrics.map((metric) => highest(metric, others)),
    adjacency,
  };
}

/** The highest value of a metric in a stack, because the busiest node is the interesting one. */
function highest(metric: Metric, others: readonly NodeSummary[]): Metric {
  const all = others.flatMap(({ metrics }) => metrics.filter(({ id }) => id === metric.id));
  return all.reduce(
    (most, one) => (most.valueEmpty || (!one.valueEmpty && one.value > most.value) ? one : most),
    metric,
  );
}

/** The statistics of the edges on the map. Those of a stack are the sums of its members. */
export function foldStats(stats: StatsByEdge, { standIns, shown }: Folding): StatsByEdge {
  if (shown.size === standIns.size) return stats;
  const found = new Map<string, EdgeStats>();
  for (const [key, one] of stats) {
    const [source = "", target = ""] = key.split("\u0000").map((id) => standIns.get(id) ?? id);
    const folded = edgeKey(source, target);
    const other = found.get(folded);
    found.set(folded, other ? sum(one, other) : one);
  }
  return found;
}

function sum(a: EdgeStats, b: EdgeStats): EdgeStats {
  const add = (x: number | null, y: number | null): number | null =>
    x === null && y === null ? null : (x ?? 0) + (y ?? 0);
  return {
    open: add(a.open, b.open),
    sent: add(a.sent, b.sent),
    received: add(a.received, b.received),
    confirmed: a.confirmed || b.confirmed,
    fading: a.fading && b.fading,
    stale: a.stale && b.stale,
  };
}
