/** The groups of a layer as the map shows them: with a tag, with stacks instead of their members, and with the pairs that talk. */
import { edgeKey } from "../layout/geometry";
import type { Graph } from "../model/graph";
import { each, type Steps } from "../model/steps";
import type { Layer } from "./choice";
import type { Group, Member } from "./sharing";

export interface ShownGroup extends Group {
  /** The mark of the group's members on the map: the first letter of its name, and a number if an earlier group has this letter. */
  tag: string;
  /** Place among the groups of the layer. It selects the colour. */
  index: number;
  /** The members that the options and the search do not hide. */
  shown: Member[];
  /** The nodes on the map that stand for members, with whether all these members only read. */
  nodes: ReadonlyMap<string, { isReadOnly: boolean }>;
  /** Number of pairs of shown members with an edge in any direction. */
  talkingPairs: number;
  /** Keys of the edges on the map that these pairs have. */
  edges: ReadonlySet<string>;
}

export interface ShownGroups {
  all: ShownGroup[];
  /** The groups of each node on the map. */
  byNode: ReadonlyMap<string, ShownGroup[]>;
}

/** The containers on the map. */
export interface Containers {
  /** The edges between single containers. */
  graph: Graph;
  /** See `Folding`. Hidden containers have no entry. */
  standIns: ReadonlyMap<string, string>;
}

/** The groups of a layer that have a member on the map. Hiding containers does not change the tags. */
export function* showGroups(
  groups: readonly Group[],
  layer: Layer,
  containers: Containers,
): Steps<ShownGroups> {
  const all: ShownGroup[] = [];
  const byNode = new Map<string, ShownGroup[]>();
  const letters = new Map<string, number>();
  const ofLayer = groups.filter((group) => layerWith(group) === layer);
  yield* each(ofLayer, (group, index) => {
    const shown = { ...group, index, tag: nextTag(group.name, letters), ...onMap(group, containers) };
    if (shown.nodes.size > 0) all.push(shown);
    for (const id of shown.nodes.keys()) if (!byNode.get(id)?.push(shown)) byNode.set(id, [shown]);
  });
  return { all, byNode };
}

export function layerWith({ kind }: Group): Layer {
  return kind === "volume" ? "volumes" : "networks";
}

export function pairsAmong(count: number): number {
  return (count * (count - 1)) / 2;
}

/** The name of a volume can be a path. Its last part says most. */
export function shortName(name: string): string {
  return name.split("/").findLast((part) => part !== "") ?? name;
}

/** `letters` counts how often each letter is taken. */
function nextTag(name: string, letters: Map<string, number>): string {
  const letter = /[a-z]/i.exec(shortName(name))?.[0].toUpperCase() ?? "#";
  const count = (letters.get(letter) ?? 0) + 1;
  letters.set(letter, count);
  return count === 1 ? letter : `${letter}${count}`;
}

/** Visits the edges of the members, not their pairs. So a large network takes little time. */
function onMap({ members }: Group, { graph, standIns }: Containers) {
  const shown = members.filter(({ id }) => standIns.has(id));
  const ids = new Set(shown.map(({ id }) => id));
  const standIn = (id: string): string => standIns.get(id) ?? id;
  const nodes = new Map<string, { isReadOnly: boolean }>();
  const pairs = new Set<string>();
  const edges = new Set<string>();
  for (const { id, isReadOnly } of shown) {
    nodes.set(standIn(id), { isReadOnly: isReadOnly && nodes.get(standIn(id))?.isReadOnly !== false });
    for (const server of graph.of(id).servers.filter((other) => ids.has(other))) {
      pairs.add(id < server ? edgeKey(id, server) : edgeKey(server, id));
      edges.add(edgeKey(standIn(id), standIn(server)));
    }
  }
  return { shown, nodes, talkingPairs: pairs.size, edges };
}
