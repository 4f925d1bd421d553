/**
 * Reduces the nodes of a topology to those on the map. Replicas, and similar nodes with the same neighbours, become one node, a stack.
 * So five workers that all use redis are `worker ×5`. The nodes of a folded group become one node too, a card: see `overview.ts`.
 */
import { boxTitled, FREE, LEFT, RIGHT, titleOf } from "./box-names";
import { edgeKey } from "../protocol/ids";
import { stateOf, workloadOf } from "../model/collections";
import { sumOfStats, type EdgeStats, type StatsByEdge } from "../protocol/edges";
import type { Graph } from "../model/graph";
import { groupOf, isOfService, type Grouping } from "../model/grouping";
import type { Metric, NodeSummary } from "../protocol/protocol";
import type { Series } from "./series";
import { statusOf } from "../model/status";
import { each, type Steps } from "../steps";
import { strings } from "../strings";

/** Minimum number of nodes in a stack. */
const STACK_MIN = 2;

/**
 * If a box has more nodes of one image without edges than this, they become a stack even if their names differ. Otherwise they
 * would hide the nodes that have edges.
 */
const IDLE_MAX = 6;

/** If the same clients use more servers of one provider or of the Internet, as a feed reader does, these become a stack. */
const OUTSIDE_MAX = 6;

export interface MapNode {
  /** Id of the node, or of a stack. */
  id: string;
  /** The nodes that it stands for. */
  members: readonly string[];
  label: string;
  /** The second line of the label: see {@link tagOf}. */
  tag: string;
  /** See `LayoutNode`. */
  name: string;
  box: string;
  /** Ids of the nodes on the map that it connects to. */
  adjacency: string[];
  /** For a card, the part that a click opens. Empty for other nodes. */
  part: string;
}

export type CardGroup = Pick<MapNode, "id" | "members" | "label" | "part">;

/** The shape of the summary of a card. */
export const CARD = "card";

export interface FoldOptions {
  /** Ids of stacks whose nodes are shown one by one. */
  opened?: readonly string[];
  /** The nodes must contain the node of each series. */
  series?: readonly Series[];
  cards?: readonly CardGroup[];
  /** Ids of nodes that are shown only as neighbours of the others. The edges between them are left out. */
  near?: ReadonlySet<string>;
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

export function* fold(
  nodes: ReadonlyMap<string, NodeSummary>,
  graph: Graph,
  grouping: Grouping,
  { opened = [], series = [], cards = [], near }: FoldOptions = {},
): Steps<Folding> {
  const all = [...nodes.values()];
  const isGrouped = all.some((node) => groupOf(node, grouping) !== "");
  const kinds = new Map<string, Kind>();
  yield* each(all, (node) => kinds.set(node.id, kindOf(node, graph, grouping, isGrouped)));
  joinOutsideKinds(all, graph, kinds);
  const inCards = new Set(cards.flatMap(({ members }) => members));
  const ofSeries = series
    .filter(({ node }) => nodes.has(node.id) && !inCards.has(node.id))
    .map(groupOfSeries);
  const inSeries = new Set(ofSeries.flatMap(({ members }) => members));
  yield;
  const steady = all.filter(({ id }) => !inSeries.has(id) && !inCards.has(id));
  const replicas = countBy([...kinds.values()].map((kind) => kind.key));
  const similar = yield* groupSimilar(steady, graph, kinds, replicas);
  const groups: Group[] = [...stacks(similar, kinds, opened), ...ofSeries, ...cards];
  const standIns = new Map<string, string>();
  yield;
  yield* each(groups, ({ id, members }) => members.forEach((member) => standIns.set(member, id)));
  yield;
  const hosts = yield* hostsOfBoxes(nodes, kinds);
  const shown = new Map<string, MapNode>();
  yield* each(groups, ({ id, members, label, tag, part = "" }) => {
    const inside = members.flatMap((member) => nodes.get(member) ?? []);
    const [node] = inside;
    const kind = node && kinds.get(node.id);
    if (!kind) return;
    const targets = inside
      .flatMap(({ adjacency }) => adjacency)
      .filter((target) => !near?.has(node.id) || !near.has(target))
      .flatMap((target) => standIns.get(target) ?? []);
    if (part !== "") {
      const adjacency = [...new Set(targets)].filter((target) => target !== id);
      const box = isOutside(node) ? RIGHT : FREE;
      return void shown.set(id, { id, members, label: label ?? "", tag: "", name: id, box, adjacency, part });
    }
    shown.set(id, {
      id,
      members,
      label: label ?? (id === node.id ? labelOf(node, kind, replicas) : stackLabel(members, kinds, node)),
      tag: tag ?? tagOf(inside, grouping, hosts.get(kind.box) !== ""),
      name: kind.stem,
      box: kind.box,
      adjacency: [...new Set(targets)],
      part,
    });
  });
  yield;
  shortenSimilarNames(shown.values());
  const hasOneHost = grouping === "host" || new Set(hosts.values()).size === 1;
  return {
    shown,
    standIns,
    hosts: new Map(hasOneHost ? [] : [...hosts].map(([box, host]) => [box, withoutDomain(host)])),
  };
}

/** Nodes that become one node on the map. */
type Group = Pick<MapNode, "id" | "members"> & Partial<Pick<MapNode, "label" | "tag" | "part">>;

function groupOfSeries({ node, members, runs }: Series): Group {
  return {
    id: node.id,
    members: [node.id, ...members],
    label: `${shortRank(node)} ×${runs}`,
    tag: strings.shortLived,
  };
}

/** Makes a stack of each list of similar nodes, unless it is too short or the user has opened it. */
function stacks(
  similar: readonly string[][],
  kinds: ReadonlyMap<string, Kind>,
  opened: readonly string[],
): Group[] {
  const taken = new Set<string>();
  return similar.flatMap((members) => {
    const singles = members.map((id) => ({ id, members: [id] }));
    if (members.length < STACK_MIN) return singles;
    const id = stackId(kinds.get(members[0] ?? ""), taken);
    taken.add(id);
    return opened.includes(id) ? singles : [{ id, members }];
  });
}

/**
 * The second grouping of some nodes. For processes, this is their container. For containers, it is their host, or their project if
 * the boxes are hosts. The host is left out if it is the same in the whole box. A container of a pod shows its workload, if this has
 * another name.
 */
function tagOf(nodes: readonly NodeSummary[], grouping: Grouping, isHostKnown: boolean): string {
  const tagOfOne = (node: NodeSummary): string => {
    if (node.parents.length === 0) return node.labelMinor;
    const container = node.parents.find(({ topologyId }) => topologyId === "containers");
    if (container) return container.label;
    const workload = workloadOf(node)?.label ?? node.label;
    if (workload !== node.label) return workload;
    if (grouping === "host") return groupOf(node, "project");
    return isHostKnown ? "" : withoutDomain(groupOf(node, "host"));
  };
  const [first = "", ...others] = [...new Set(nodes.map(tagOfOne))].filter((tag) => tag !== "").sort();
  return others.length === 0 ? first : `${first} +${others.length}`;
}

function withoutDomain(host: string): string {
  return host.split(".")[0] ?? "";
}

/** The name of a node's program, or of its image without the registry. */
function shortRank({ rank }: NodeSummary): string {
  return rank.split("/").pop() ?? "";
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
  /** The node's name without the name of its box and without the number of the replica. For a pod, the name of its workload. */
  stem: string;
  /** Unique for each combination of box, image, stem, and Kubernetes workload or project. */
  key: string;
}

const SEPARATOR = "\u0001";

function kindOf(node: NodeSummary, graph: Graph, grouping: Grouping, isGrouped: boolean): Kind {
  const box = boxOf(node, graph, grouping, isGrouped);
  const workload = workloadOf(node);
  const isPod = workload !== undefined && stateOf(node) !== "";
  const stem = isPod ? workload.label : withoutBox(node.label, titleOf(box)).replace(REPLICA, "");
  return { box, stem, key: [box, node.rank, stem, workload?.id ?? groupOf(node, "project")].join(SEPARATOR) };
}

/** Gives the servers of one provider, or of the Internet, the same key if they have the same kinds of clients. */
function joinOutsideKinds(nodes: readonly NodeSummary[], graph: Graph, kinds: Map<string, Kind>): void {
  for (const { id, labelMinor } of nodes.filter(isOutside)) {
    const kind = kinds.get(id);
    const clients = new Set(graph.of(id).clients.map((client) => kinds.get(client)?.key));
    if (kind && labelMinor) kind.key = [kind.box, labelMinor, ...[...clients].sort()].join(SEPARATOR);
  }
}

/** The number of a replica at the end of a name: `worker-2`, or `worker.2.x3k…` in a Swarm. */
const REPLICA = /[-_.]\d+(\.[a-z0-9]{20,})?$/;

/** The number and the random id of a task at the end of a name in a Swarm. */
const SWARM_TASK = /(\.\d+)\.[a-z0-9]{20,}$/;

/** Number of characters at each end of a long name that the map usually shows. */
const END_CHARS = 11;

/** The map cuts long names in the middle. If names in a box differ only there, this removes the words that all begin with. */
function shortenSimilarNames(nodes: Iterable<MapNode>): void {
  const byEnds = new Map<string, MapNode[]>();
  for (const node of nodes) {
    if (node.label.length <= 2 * END_CHARS) continue;
    const key = node.box + node.label.slice(0, END_CHARS) + node.label.slice(-END_CHARS);
    if (!byEnds.get(key)?.push(node)) byEnds.set(key, [node]);
  }
  for (const similar of byEnds.values()) {
    const words = similar.map(({ label }) => label.split(/(?<=[-_./])/));
    const common = words[0]?.findIndex((word, i) => words.some((other) => other[i] !== word)) ?? 0;
    if (common > 0) similar.forEach((node, i) => (node.label = `…${words[i]?.slice(common).join("") ?? ""}`));
  }
}

/** Whether a node is a thing outside the cluster. */
export function isOutside({ pseudo, shape }: NodeSummary): boolean {
  return pseudo && shape === "cloud";
}

function boxOf(node: NodeSummary, graph: Graph, grouping: Grouping, isGrouped: boolean): string {
  if (isOutside(node)) {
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

/** Groups the nodes that can form a stack. Other nodes are alone in their group. */
function* groupSimilar(
  nodes: readonly NodeSummary[],
  graph: Graph,
  kinds: ReadonlyMap<string, Kind>,
  replicas: ReadonlyMap<string, number>,
): Steps<string[][]> {
  const imageOf = (node: NodeSummary): string =>
    [kinds.get(node.id)?.box ?? "", node.rank, workloadOf(node)?.id].join(SEPARATOR);
  const idle = countBy(nodes.filter(({ id }) => graph.degree(id) === 0).map(imageOf));
  const groups = new Map<string, string[]>();
  const kindsOf = (ids: readonly string[]): string[] =>
    [...new Set(ids.map((id) => kinds.get(id)?.key ?? ""))].sort();
  const keyOf = (node: NodeSummary): string => {
    const kind = kinds.get(node.id)?.key ?? "";
    if (isOutside(node)) return (replicas.get(kind) ?? 0) > OUTSIDE_MAX ? kind : node.id;
    // Only processes, containers and pods have parents. Two hosts, workloads or Services are never the same.
    if (node.parents.length === 0 || node.stack) return node.id;
    // The edges of replicas differ by chance, for example for the seconds after a DNS query.
    if ((isOfService(node) || workloadOf(node)) && (replicas.get(kind) ?? 0) >= STACK_MIN) return kind;
    if (graph.degree(node.id) === 0 && (idle.get(imageOf(node)) ?? 0) > IDLE_MAX) return imageOf(node);
    const { clients, servers } = graph.of(node.id);
    return [kind, ...kindsOf(clients), "", ...kindsOf(servers)].join("\u0002");
  };
  yield* each(nodes, (node) => {
    const key = keyOf(node);
    const group = groups.get(key);
    if (group) group.push(node.id);
    else groups.set(key, [node.id]);
  });
  return [...groups.values()];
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
function* hostsOfBoxes(
  nodes: ReadonlyMap<string, NodeSummary>,
  kinds: ReadonlyMap<string, Kind>,
): Steps<Map<string, string>> {
  const hosts = new Map<string, string>();
  yield* each(nodes.values(), ({ id, parents }) => {
    const box = kinds.get(id)?.box ?? "";
    const host = parents.find(({ topologyId }) => topologyId === "hosts")?.label;
    if (host !== undefined) hosts.set(box, (hosts.get(box) ?? host) === host ? host : "");
  });
  return hosts;
}

/** The name of a node without that of its box. Without the number, if there is only one container of its service. */
function labelOf(node: NodeSummary, { box, stem, key }: Kind, replicas: ReadonlyMap<string, number>): string {
  return isOfService(node) && replicas.get(key) === 1
    ? stem
    : withoutBox(node.label, titleOf(box)).replace(SWARM_TASK, "$1");
}

function stackLabel(
  members: readonly string[],
  kinds: ReadonlyMap<string, Kind>,
  first: NodeSummary,
): string {
  if (isOutside(first)) return `${first.labelMinor} ×${members.length}`;
  const stems = new Set(members.map((member) => kinds.get(member)?.stem ?? ""));
  const [stem = ""] = stems;
  return `${stems.size === 1 ? stem : shortRank(first)} ×${members.length}`;
}

/** The summaries of the nodes on the map. Each stays the same object as long as its members do not change. */
export class MapNodes {
  private readonly cache = new Map<MapNode, { members: NodeSummary[]; summary: NodeSummary }>();

  constructor(readonly folding: Folding) {}

  *of(nodes: ReadonlyMap<string, NodeSummary>): Steps<Map<string, NodeSummary>> {
    const found = new Map<string, NodeSummary>();
    yield* each(this.folding.shown.values(), (shown) => {
      const summary = this.summaryOf(shown, nodes);
      if (summary) found.set(shown.id, summary);
    });
    return found;
  }

  private summaryOf(shown: MapNode, nodes: ReadonlyMap<string, NodeSummary>): NodeSummary | undefined {
    const known = this.cache.get(shown);
    if (known?.members.every((member) => member === nodes.get(member.id))) return known.summary;
    const members = shown.members.map((id) => nodes.get(id)).filter((node) => node !== undefined);
    const [first] = members;
    if (!first) return undefined;
    const { label, tag, adjacency } = shown;
    // The last member of a series is its newest run.
    const { metrics } = members.at(-1) ?? first;
    const summary = shown.part
      ? summaryOfCard(shown, members)
      : shown.id === first.id
        ? { ...first, label, labelMinor: stateOf(first) || tag, adjacency, metrics }
        : stackOf(shown, members);
    this.cache.set(shown, { members, summary });
    return summary;
  }
}

function stackOf({ id, label, tag, adjacency }: MapNode, members: readonly NodeSummary[]): NodeSummary {
  const [first] = members;
  if (!first) throw new RangeError(`the stack ${id} is empty`);
  const running = members.filter((node) => statusOf(node, 0).runState === "running");
  const silent = members.filter(({ stale }) => stale);
  const all = members.length;
  const notes = [
    running.length < all && running.length > 0 ? `${all - running.length} stopped` : "",
    silent.length < all && silent.length > 0 ? `${silent.length} silent` : "",
  ];
  const counted = (list: "troubles" | "warnings"): string[] =>
    [...countBy(members.flatMap((node) => node[list]))].map(([text, count]) => `${count} ${text}`);
  return {
    ...first,
    id,
    label,
    labelMinor: notes.filter((note) => note !== "").join(" · ") || statesOf(members) || tag,
    troubles: counted("troubles"),
    warnings: counted("warnings"),
    stack: true,
    stale: silent.length === all ? first.stale : null,
    metadata: (running[0] ?? first).metadata,
    metrics: highest(members),
    adjacency,
  };
}

function summaryOfCard(shown: MapNode, members: readonly NodeSummary[]): NodeSummary {
  const stack = stackOf(shown, members);
  const silent = members.filter(({ stale }) => stale).length;
  const nameOf = (node: NodeSummary): string =>
    withoutBox(node.label, groupOf(node, "project")).replace(REPLICA, "");
  const summarise = (list: "troubles" | "warnings"): string[] => {
    const found = members.filter((node) => node[list].length > 0);
    if (found.length > 1) return [strings.inGroup[list](found.length)];
    return found.map((node) => `${nameOf(node)}: ${node[list][0] ?? ""}`);
  };
  const kind = (members.find(({ pseudo }) => !pseudo) ?? stack).shape;
  return {
    ...stack,
    shape: CARD,
    rank: "",
    icon: "",
    stack: false,
    pseudo: false,
    labelMinor: strings.groupSize(members.length, kind, stack.stale ? 0 : silent),
    troubles: summarise("troubles"),
    warnings: summarise("warnings"),
    metadata: [],
    parents: [],
  };
}

/** The states of the pods in a stack: `Running`, or `1 Pending, 2 Running`. The rarest state is first. Empty for other nodes. */
function statesOf(members: readonly NodeSummary[]): string {
  const states = [...countBy(members.map(stateOf))].sort(([, a], [, b]) => a - b);
  return states.map(([state, count]) => (states.length > 1 ? `${count} ${state}` : state)).join(", ");
}

/** The highest value of each metric in a stack, because the busiest node is the interesting one. */
function highest(members: readonly NodeSummary[]): Metric[] {
  const found = new Map<string, Metric>();
  for (const one of members.flatMap(({ metrics }) => metrics)) {
    const most = found.get(one.id);
    if (!most || most.valueEmpty || (!one.valueEmpty && one.value > most.value)) found.set(one.id, one);
  }
  return [...found.values()];
}

/** The statistics of the edges on the map. Those of a stack are the sums of its members. */
export function* foldStats(stats: StatsByEdge, { standIns, shown }: Folding): Steps<StatsByEdge> {
  if (shown.size === standIns.size && [...shown.values()].every(({ part }) => part === "")) return stats;
  const found = new Map<string, EdgeStats>();
  yield* each(stats, ([key, one]) => {
    const [source = "", target = ""] = key.split("\u0000");
    const [from, to] = [standIns.get(source) ?? source, standIns.get(target) ?? target];
    // Most edges keep their key. A copy of each key would make the garbage collector pause for longer.
    const folded = from === source && to === target ? key : edgeKey(from, to);
    const other = found.get(folded);
    found.set(folded, other ? sumOfStats(one, other) : one);
  });
  return found;
}
