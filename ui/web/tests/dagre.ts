/** Lays out a map with dagre, the layout library of Weave Scope, for comparison. */
import { graphlib, layout } from "@dagrejs/dagre";
import { CELL_HEIGHT, GAP_X, LAYER_GAP, type Point } from "../src/map/layout/geometry";
import { crossings, type MapLayout } from "./map-quality";

/** The crossings in dagre's layout of the same nodes and edges. Dagre gets no boxes, and its map may have any shape. */
export function dagreCrossings({ nodes, edges }: MapLayout): number {
  const graph = new graphlib.Graph();
  graph.setGraph({ nodesep: GAP_X, ranksep: LAYER_GAP });
  nodes.forEach(({ width }, i) => graph.setNode(`n${i}`, { width, height: CELL_HEIGHT }));
  const lines = edges.map(([from, to]) => {
    const line = { points: [] as Point[] };
    graph.setEdge(`n${from}`, `n${to}`, line);
    return line;
  });
  layout(graph);
  return crossings(
    edges,
    lines.map(({ points }) => points),
  );
}
