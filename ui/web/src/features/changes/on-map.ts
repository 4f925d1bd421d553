/** Finds the nodes and edges on the map that belong to the rows of the panel "Changes". */
import { edgeKey } from "../../core/protocol/ids";
import type { ChangeMark, ChangeMarks } from "../../core/model/change-marks";
import type { NodeSummary } from "../../core/protocol/protocol";
import type { Card } from "../../core/model/url";
import type { Change, RowNodes } from "./responses";

export interface ShownMap {
  topologyId: string;
  nodes: ReadonlyMap<string, NodeSummary>;
}

type Pair = readonly [source: string, target: string];

/** The marks for the changes after `sinceMs`. `null` if there are none. */
export function marksOf(changes: readonly Change[], sinceMs: number, map: ShownMap): ChangeMarks | null {
  const nodes = new Map<string, ChangeMark>();
  const edges = new Map<string, ChangeMark>();
  for (const change of changes) {
    if (change.connection) {
      for (const pair of newEdges(change.nodes, map)) edges.set(edgeKey(...pair), "new");
      continue;
    }
    for (const id of change.nodes.subject) {
      const node = map.nodes.get(id);
      const mark = node && markOf(change, node, sinceMs, map.topologyId);
      // A new container also opens its ports. It is still new.
      if (mark && nodes.get(id) !== "new") nodes.set(id, mark);
    }
  }
  return nodes.size + edges.size === 0 ? null : { nodes, edges };
}

/** The details for a row: those of its edge if the map has it, otherwise those of its node. `null` if it has no node any more. */
export function cardOf(row: RowNodes, map: ShownMap): Card | null {
  const { topologyId } = map;
  const edge = pairsOf(row, map).find((pair) => isOnMap(pair, map));
  if (edge) return { topologyId, source: edge[0], target: edge[1] };
  const ids = [...row.subject, ...row.client, ...row.server];
  const id = ids.find((one) => map.nodes.has(one)) ?? ids[0];
  return id === undefined ? null : { topologyId, id };
}

/** A new container does not make its host new, nor the older containers of its service. */
function markOf({ kind }: Change, node: NodeSummary, sinceMs: number, topologyId: string): ChangeMark | null {
  if (kind.startsWith("image-"))
    return kind === "image-new" && topologyId === "containers-by-image" ? "new" : null;
  const isNew = kind === "container-created" && topologyId === "containers";
  return isNew && (node.createdMs ?? sinceMs) >= sinceMs ? "new" : "changed";
}

/** The edges of a new connection. If its connections have ended, one edge shows where they were. */
function newEdges(row: RowNodes, map: ShownMap): Pair[] {
  const pairs = pairsOf(row, map);
  const existing = pairs.filter((pair) => isOnMap(pair, map));
  return existing.length > 0 ? existing : pairs.slice(0, 1);
}

/** Each client on the map with each server on the map. A connection inside one node, such as a host, has no edge. */
function pairsOf({ client, server }: RowNodes, { nodes }: ShownMap): Pair[] {
  const targets = server.filter((id) => nodes.has(id));
  return client
    .filter((id) => nodes.has(id))
    .flatMap((source) => targets.filter((id) => id !== source).map((target): Pair => [source, target]));
}

function isOnMap([source, target]: Pair, { nodes }: ShownMap): boolean {
  return nodes.get(source)?.adjacency.includes(target) ?? false;
}
