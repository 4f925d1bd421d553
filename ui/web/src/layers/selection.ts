/**
 * Decides what a layer shows. A network with 40 members has 780 pairs, and lines between all of them would say nothing. So all members
 * have a tag, but only small groups, the chosen group and the nodes in focus have lines.
 */
import { edgeKey } from "../layout/geometry";
import type { Emphasis, Focus } from "../scene/focus";
import type { ShownGroup, ShownGroups } from "./groups";

/** A group with at most this many nodes on the map has lines without being chosen. */
const SMALL_MAX = 5;

/** A chosen network with at most this many nodes has lines between all pairs. */
const ALL_PAIRS_MAX = 9;

/** A group with more nodes has no lines at all. */
const NODES_MAX = 100;

/** Opacity of the nodes outside the chosen group. */
const OTHERS_SHADE = 0.25;

/** What the user looks at. */
export interface Attention {
  /** The group that is pinned, or under the pointer in the list. */
  chosen: ShownGroup | undefined;
  /** The selected node, and the nodes under the pointer and with the keyboard's focus. */
  nodes: readonly string[];
}

/** Two nodes of a group. In a namespace, `to` is the owner. */
export interface Pair {
  group: ShownGroup;
  from: string;
  to: string;
}

export function attentionOf({ selected, hover, keyboard }: Focus, chosen: ShownGroup | undefined): Attention {
  return { chosen, nodes: [selected, hover, keyboard].filter((id) => id !== null) };
}

/** The groups that have lines. Small groups have them only if one of their nodes is in `nearby`. */
export function groupsWithLines(
  { byNode }: ShownGroups,
  { chosen, nodes }: Attention,
  nearby: readonly string[],
): ShownGroup[] {
  const groupsOf = (ids: readonly string[]): ShownGroup[] => ids.flatMap((id) => byNode.get(id) ?? []);
  const groups = chosen
    ? [chosen]
    : [...groupsOf(nodes), ...groupsOf(nearby).filter((group) => group.nodes.size <= SMALL_MAX)];
  return [...new Set(groups)].filter((group) => group.nodes.size <= NODES_MAX);
}

/** Whether a network has lines between all its pairs while it is chosen. */
export function hasAllPairs({ nodes }: ShownGroup): boolean {
  return nodes.size <= ALL_PAIRS_MAX;
}

/**
 * The lines of networks and namespaces. A network has lines between the nodes that may talk, but have no edge. Two nodes have at most
 * one line, and that of a namespace wins.
 */
export function pairsOf(groups: readonly ShownGroup[], attention: Attention): Pair[] {
  const all = [
    ...groups.filter(({ kind }) => kind === "namespace").flatMap(usersAndOwner),
    ...groups.filter(({ kind }) => kind === "network").flatMap((group) => silentPairs(group, attention)),
  ];
  const seen = new Set<string>();
  return all.filter(
    ({ from, to }) => !seen.has(edgeKey(from, to)) && seen.add(edgeKey(from, to)).add(edgeKey(to, from)),
  );
}

function usersAndOwner(group: ShownGroup): Pair[] {
  const [to, ...users] = group.nodes.keys();
  const isOwnerShown = group.shown[0] === group.members[0];
  return to !== undefined && isOwnerShown ? users.map((from) => ({ group, from, to })) : [];
}

function silentPairs(group: ShownGroup, { chosen, nodes }: Attention): Pair[] {
  const ids = [...group.nodes.keys()];
  const isComplete = group === chosen ? hasAllPairs(group) : ids.length <= SMALL_MAX;
  const talk = (a: string, b: string): boolean =>
    group.edges.has(edgeKey(a, b)) || group.edges.has(edgeKey(b, a));
  return (isComplete ? ids : nodes.filter((id) => group.nodes.has(id))).flatMap((from) =>
    ids.filter((to) => to !== from && !talk(from, to)).map((to) => ({ group, from, to })),
  );
}

/** Adds the chosen group to what stands out. Without one, it adds the groups of the nodes in focus. A path stays as it is. */
export function emphasise(
  emphasis: Emphasis,
  focus: Focus,
  { byNode }: ShownGroups,
  chosen: ShownGroup | undefined,
): Emphasis {
  if (focus.path.length > 0) return emphasis;
  const groups = chosen
    ? [chosen]
    : [focus.selected, focus.hover].flatMap((id) => byNode.get(id ?? "") ?? []);
  if (groups.length === 0) return emphasis;
  return {
    ...emphasis,
    nodes: new Set([...emphasis.nodes, ...groups.flatMap(({ nodes }) => [...nodes.keys()])]),
    edges: chosen?.kind === "network" ? new Set([...emphasis.edges, ...chosen.edges]) : emphasis.edges,
    othersShade: chosen ? Math.min(emphasis.othersShade, OTHERS_SHADE) : emphasis.othersShade,
  };
}
