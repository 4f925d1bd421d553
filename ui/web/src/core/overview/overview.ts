/**
 * Decides which part of a topology the map shows, and folds its groups into cards if their names do not fit on the screen.
 *
 * A **part** names some nodes in the address: `project~shop` is one group, and `project^shop-` are all groups whose names begin
 * so. A **card** is one node on the map that stands for a part. A **plan** says which groups are cards. It is made when the user
 * opens a map, and updates do not change it, because they must not move the nodes.
 */
import { strings } from "../strings";
import { rowOf, workloadOf } from "../model/collections";
import { isMonitor } from "./common-edges";
import { isOutside, type CardGroup, type Folding } from "./folding";
import type { Graph } from "../model/graph";
import { groupOf, type Grouping } from "../model/grouping";
import type { NodeSummary } from "../protocol/protocol";
import type { View } from "../model/url";

type Nodes = ReadonlyMap<string, NodeSummary>;

/** The area that a node with a readable name needs on the screen, with its share of edges and borders, in square pixels. */
const NODE_AREA = 16_000;

/** Limits of {@link roomOf}. More nodes are hard to survey also on a large screen. */
const ROOM_MIN = 16;
const ROOM_MAX = 150;

/** Shares of the room that the open groups, the neighbours of a part, and the things outside the cluster may take. */
const SHARE = { open: 0.5, near: 0.25, outside: 0.25 };

/** The title of the group of the things outside the cluster. No other group has it. */
const OUTSIDE = "";

/** Joined groups are split until there are this many cards. Fewer groups than this share no card if there is room. */
const JOINED_CARDS_MIN = 4;

/** The number of nodes whose names are readable on a map of this size in pixels. */
export function roomOf(width: number, height: number): number {
  return Math.min(ROOM_MAX, Math.max(ROOM_MIN, Math.floor((width * height) / NODE_AREA)));
}

/** The nodes on the map, before any of them are folded. */
export interface Selection {
  /** The nodes of the focus. */
  centres: NodeSummary[];
  /** The nodes that the user has asked for. */
  core: NodeSummary[];
  /** The other groups with edges to `core`, if the user has opened a group. */
  near: NodeSummary[];
}

/** While the nodes of the focus are gone, the map keeps those of `before`. */
export function select(nodes: Nodes, graph: Graph, { focus, inside }: View, before: Folding): Selection {
  const centres = focus === "" ? [] : replicasOf(focus, nodes);
  const all =
    centres.length > 0
      ? dependenciesOf(centres, nodes, graph)
      : [...nodes.values()].filter(({ id }) => focus === "" || before.standIns.has(id));
  const parts = inside.map(parse);
  const [first] = parts;
  if (first === undefined) return { centres, core: all, near: [] };

  const core = new Set(all.filter((node) => parts.every((part) => isIn(node, part))));
  const others = all.filter((node) => !core.has(node));
  const linked = new Set([...core].flatMap(({ id }) => graph.neighbours(id)));
  const keyOf = (node: NodeSummary): string => (isOutside(node) ? node.id : titleIn(node, first.by));
  const keys = new Set(others.filter(({ id }) => linked.has(id)).map(keyOf));
  return { centres, core: [...core], near: others.filter((node) => keys.has(keyOf(node))) };
}

/** The name of a node for `View.focus`. It includes the other replicas, and survives a redeployment. */
export function focusOf(node: NodeSummary): string {
  const service = rowOf(node, "compose_service") || rowOf(node, "swarm_service");
  return workloadOf(node)?.id ?? (service === "" ? node.id : `${groupOf(node, "project")}/${service}`);
}

function replicasOf(focus: string, nodes: Nodes): NodeSummary[] {
  const named = nodes.get(focus);
  const name = named ? focusOf(named) : focus;
  return [...nodes.values()].filter((node) => focusOf(node) === name);
}

/** Some nodes, all that they use, and all that use them, also through other nodes. */
function dependenciesOf(replicas: readonly NodeSummary[], nodes: Nodes, graph: Graph): NodeSummary[] {
  const found = (["servers", "clients"] as const).flatMap((direction) => {
    const reached = new Set(replicas);
    for (const node of reached) {
      // A pseudo node stands for unrelated things, and the users of a monitor do not depend on its targets.
      if ((node.pseudo || isMonitor(node)) && !replicas.includes(node)) continue;
      for (const next of graph.of(node.id)[direction].flatMap((id) => nodes.get(id) ?? [])) reached.add(next);
    }
    return [...reached];
  });
  return [...new Set(found)];
}

/** How some nodes become cards. */
interface Cut {
  by: Grouping;
  /** The groups whose titles begin with one of these texts share a card. */
  prefixes: string[];
  /** Titles of the groups that are no cards. */
  open: string[];
}

export interface Plan {
  /** `null` if the nodes are not folded. */
  core: Cut | null;
  near: Cut | null;
}

export const UNFOLDED: Plan = { core: null, near: null };

/** `plain` is the map of `core` without cards. The groups of the `urgent` nodes stay open while there is room, in this order. */
export function planOf(
  { core, near }: Selection,
  plain: Folding,
  urgent: readonly NodeSummary[],
  { grouping, inside }: View,
  room: number,
): Plan {
  const outsideOf = (nodes: readonly NodeSummary[]): { open: string[]; size: number } => {
    const { length } = nodes.filter(isOutside);
    return length <= SHARE.outside * room ? { open: [OUTSIDE], size: length } : { open: [], size: 0 };
  };
  const nearOutside = outsideOf(near);
  const nearCut = cutOf(near, parse(inside[0] ?? "").by, nearOutside.open, SHARE.near * room);
  const left = room - nearOutside.size - cardsBy(near, nearCut).size;
  const plan = { core: null, near: inside.length > 0 ? nearCut : null };
  if (plain.shown.size <= left || grouping === "none") return plan;

  // Containers without projects, or those of one large project, are folded by their hosts.
  const inner = core.filter((node) => !isOutside(node));
  const titlesBy = (one: Grouping): string[] => [...new Set(inner.map((node) => titleIn(node, one)))];
  const hasGroups = (one: Grouping): boolean =>
    new Set(inner.flatMap((node) => (node.pseudo ? [] : titleIn(node, one)))).size > 1;
  const by = [grouping, "host"].find(hasGroups);
  const { open, size: outside } = outsideOf(core);
  const fitsWithoutOutside = plain.shown.size - (core.length - inner.length) < left;
  if (open.length === 0 && inner.length > 0 && (by === undefined || fitsWithoutOutside))
    return { ...plan, core: { by: grouping, open: titlesBy(grouping), prefixes: [] } };
  if (by === undefined) return plan;

  let opened = 0;
  const groups = groupBy(core, (node) => titleIn(node, by));
  for (const title of new Set(urgent.map((node) => titleIn(node, by)))) {
    const { size } = new Set(groups.get(title)?.map(({ id }) => plain.standIns.get(id)));
    if (size === 0 || open.includes(title) || opened + size > SHARE.open * room) continue;
    open.push(title);
    opened += size;
  }
  return { ...plan, core: cutOf(core, by, open, left - outside - opened) };
}

/** Gives each group its own card if there are at most `max`. Otherwise groups with similar names share one. */
function cutOf(nodes: readonly NodeSummary[], by: Grouping, open: string[], max: number): Cut {
  const titles = [...cardsBy(nodes, { by, open, prefixes: [] }).keys()];
  if (titles.length <= Math.max(max, JOINED_CARDS_MIN)) return { by, open, prefixes: [] };
  const prefixes: string[] = [];
  const queue = [titles];
  let count = 1;
  for (const joined of queue) {
    if (joined.length === 1) continue;
    const prefix = commonBeginning(joined);
    const parts = [...groupBy(joined, (title) => beginning(title, prefix.length + 1)).values()];
    const isWord =
      /[^\p{L}\p{N}]$/u.test(prefix) || !joined.some((one) => /^\p{L}/u.test(one.slice(prefix.length)));
    const isBetter = !isWord || Math.min(count, joined.length) < JOINED_CARDS_MIN;
    // One card for all would lead to the same map again.
    if (count === 1 || (isBetter && count - 1 + parts.length <= max)) {
      queue.push(...parts);
      count += parts.length - 1;
    } else prefixes.push(prefix);
  }
  return { by, open, prefixes };
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) if (!groups.get(keyOf(item))?.push(item)) groups.set(keyOf(item), [item]);
  return groups;
}

/** The first `length` code units of a text, and one more if they end within a character. */
function beginning(text: string, length: number): string {
  return text.slice(0, (text.codePointAt(length - 1) ?? 0) > 0xffff ? length + 1 : length);
}

function commonBeginning(titles: readonly string[]): string {
  const sorted = [...titles].sort();
  const [first, last] = [[...(sorted[0] ?? "")], [...(sorted.at(-1) ?? "")]];
  const end = first.findIndex((char, i) => char !== last[i]);
  return first.slice(0, end < 0 ? undefined : end).join("");
}

/** The cards of a map. The ids do not depend on the members. */
export function cardsOf({ centres, core, near }: Selection, plan: Plan): CardGroup[] {
  const cards = (nodes: readonly NodeSummary[], cut: Cut | null, prefix: string): CardGroup[] =>
    cut ? [...cardsBy(nodes, cut)].map(([key, members]) => groupCard(prefix + key, members, cut.by)) : [];
  const inFocus = new Set(centres);
  return [
    ...cards(
      core.filter((node) => !inFocus.has(node)),
      plan.core,
      "card:",
    ),
    ...cards(near, plan.near, "near:"),
  ];
}

/** The clients outside the cluster are never folded, because the requests begin there. */
function cardsBy(nodes: readonly NodeSummary[], { by, prefixes, open }: Cut): Map<string, NodeSummary[]> {
  const opened = new Set(open);
  const folded = nodes.filter(
    (node) => !opened.has(titleIn(node, by)) && !(isOutside(node) && node.adjacency.length > 0),
  );
  return groupBy(folded, (node) => {
    const title = titleIn(node, by);
    return prefixes.find((prefix) => title.startsWith(prefix)) ?? title;
  });
}

function groupCard(id: string, members: readonly NodeSummary[], by: Grouping): CardGroup {
  const titles = [...new Set(members.map((node) => titleIn(node, by)))];
  const part = titles.length === 1 ? partOf(by, titles.join()) : `${by}^${commonBeginning(titles)}`;
  const label = titles.length === 1 ? nameOf(part) : strings.joinedGroups(nameOf(part), titles.length);
  return { id, members: members.map((node) => node.id), label, part };
}

export const partOf = (by: Grouping, title: string): string => `${by}~${title}`;

export function parse(part: string): { by: Grouping; title: string; isPrefix: boolean } {
  const [, by = "", separator, title = ""] = /^([^~^]*)([~^])(.*)$/s.exec(part) ?? [];
  return { by, title, isPrefix: separator === "^" };
}

/** The name of a part for people. */
export function nameOf(part: string): string {
  const { title, isPrefix } = parse(part);
  return isPrefix ? `${title}*` : title || strings.outside;
}

/** The parts of the address after the user has opened `part`. It replaces an open part of the same grouping that does not contain it. */
export function entered(inside: readonly string[], part: string): string[] {
  const { by, title } = parse(part);
  const same = inside
    .map(parse)
    .findIndex(
      (one, i) => one.by === by && (!one.isPrefix || !title.startsWith(one.title) || inside[i] === part),
    );
  return [...(same < 0 ? inside : inside.slice(0, same)), part];
}

/** The title of the group of a node. */
export function titleIn(node: NodeSummary, by: Grouping): string {
  return isOutside(node) ? OUTSIDE : groupOf(node, by) || strings.ungrouped;
}

function isIn(node: NodeSummary, { by, title, isPrefix }: ReturnType<typeof parse>): boolean {
  return isPrefix ? titleIn(node, by).startsWith(title) : titleIn(node, by) === title;
}
