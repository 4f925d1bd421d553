/** Moves servers outside the cluster into the box of their clients. An edge to the side of the map would pass all other boxes. */
import { RIGHT, titleOf } from "./boxes";
import { at, predecessors, type IndexGraph } from "./geometry";
import type { Layout } from "./place";

/** With fewer boxes, the side of the map is near. */
const BOXES_MIN = 2;

/** For a new layout. A server with clients in several boxes stays at the side. */
export function besideClients({ nodes, edges }: IndexGraph): IndexGraph {
  if (new Set(nodes.map(({ box }) => box).filter(titleOf)).size < BOXES_MIN) return { nodes, edges };
  const clients = predecessors(nodes.length, edges);
  const moved = nodes.map((node, vertex) => {
    if (node.box !== RIGHT) return node;
    const [box = RIGHT, ...others] = new Set(at(clients, vertex).map((client) => at(nodes, client).box));
    return others.length === 0 && titleOf(box) !== "" ? { ...node, box } : node;
  });
  return { nodes: moved, edges };
}

/** For an update. A server keeps its box also if it has got other clients, because it must not move. */
export function inFormerBoxes({ nodes, edges }: IndexGraph, before: Layout): IndexGraph {
  const kept = nodes.map((node) => {
    const box = node.box === RIGHT ? before.at.get(node.id)?.box : undefined;
    return box && titleOf(box) !== "" ? { ...node, box } : node;
  });
  return { nodes: kept, edges };
}
