/** Decides which nodes and edges stand out, from what the user points at, has selected and searches for. */
import { edgeKey } from "../../core/protocol/ids";
import type { Graph } from "../../core/model/graph";

/** What the user is looking at. */
export interface Focus {
  /** Ids of nodes. */
  hover: string | null;
  selected: string | null;
  keyboard: string | null;
  /** The nodes whose clients and dependencies the map shows. */
  centres: Iterable<string>;
  /** Number of edges from the selected node up to which other nodes stand out. */
  hops: number;
  /** The nodes of a path from the selected node. If it is not empty, it stands out instead of the neighbours. */
  path: readonly string[];
  /** Keys of edges: see {@link edgeKey}. */
  hoverEdge: string | null;
  selectedEdge: string | null;
  /** Nodes that match the search. `null` if there is no search. */
  found: ReadonlySet<string> | null;
}

export const NO_FOCUS: Focus = {
  hover: null,
  selected: null,
  keyboard: null,
  centres: [],
  hops: 1,
  path: [],
  hoverEdge: null,
  selectedEdge: null,
  found: null,
};

export interface Emphasis {
  /** The nodes that stand out. If there are none, no node is pale. */
  nodes: ReadonlySet<string>;
  /** Keys of the highlighted edges. */
  edges: ReadonlySet<string>;
  /** Opacity of all other nodes. */
  othersShade: number;
  /** For the nodes at the end of the hops, the number of their neighbours that are pale. */
  beyond: ReadonlyMap<string, number>;
}

export const NO_EMPHASIS: Emphasis = {
  nodes: new Set(),
  edges: new Set(),
  othersShade: 1,
  beyond: new Map(),
};

/** Opacity of pale nodes. The pointer often passes a node by chance, so its effect is weaker. */
const SHADE = { hover: 0.35, chosen: 0.2 };

/** `ends` are the ends of the selected edge. The nodes in `focus` must be in the graph. */
export function emphasisOf(focus: Focus, ends: readonly string[], graph: Graph): Emphasis {
  const chosen = chosenBy(focus, ends, graph);
  // The edges of a node under the pointer would look like a part of the path.
  if (focus.hover === null || focus.path.length > 0) return chosen;
  const hovered = around(focus.hover, 1, graph);
  return {
    nodes: new Set([...chosen.nodes, ...hovered.nodes]),
    edges: new Set([...chosen.edges, ...hovered.edges]),
    othersShade: Math.min(chosen.othersShade, SHADE.hover),
    beyond: chosen.beyond,
  };
}

function chosenBy({ selected, hops, path, found }: Focus, ends: readonly string[], graph: Graph): Emphasis {
  const pale = { ...NO_EMPHASIS, othersShade: SHADE.chosen };
  if (path.length > 0) {
    const edges = path.slice(1).flatMap((id, i) => bothWays(id, path[i] ?? ""));
    return { ...pale, nodes: new Set(path), edges: new Set(edges) };
  }
  if (selected !== null) {
    const { nodes, edges } = around(selected, hops, graph);
    const outside = (id: string): number =>
      new Set(graph.neighbours(id).filter((other) => !nodes.has(other))).size;
    return { ...pale, nodes, edges, beyond: new Map([...nodes].map((id) => [id, outside(id)])) };
  }
  if (ends.length > 0) return { ...pale, nodes: new Set(ends) };
  return found?.size ? { ...pale, nodes: found } : NO_EMPHASIS;
}

/** The nodes that are at most `hops` edges away, and the edges that lead to them. */
function around(id: string, hops: number, graph: Graph): Pick<Emphasis, "nodes" | "edges"> {
  const inner = [...graph.neighbourhood(id, hops - 1)];
  const edges = inner.flatMap((one) =>
    [one, ...graph.neighbours(one)].flatMap((other) => bothWays(one, other)),
  );
  return { nodes: graph.neighbourhood(id, hops), edges: new Set(edges) };
}

function bothWays(a: string, b: string): string[] {
  return [edgeKey(a, b), edgeKey(b, a)];
}
