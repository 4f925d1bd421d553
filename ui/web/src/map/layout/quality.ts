/** Measures how good a layout is, so that the page can suggest a new one. */
import { at, LAYER_PITCH, type IndexGraph, type StepCounter } from "./geometry";
import { tidy, type Layout } from "./place";

/** Maximum number of nodes of a map that is compared with a new layout. With more, this would take too long. */
const NODES_MAX = 1500;

/** A rating is valid until the cost of the map has changed by this share. So most updates need no second layout. */
const CHANGE_MAX = 0.12;

export interface Rating {
  /** The cost of the map when it was rated, and this cost divided by that of a new layout. */
  cost: number;
  gain: number;
}

/** The rating of a new layout. */
export function rate(placed: Layout, graph: IndexGraph): Rating {
  return { cost: cost(placed, graph), gain: 1 };
}

/** The rating of an updated layout. */
export function rateAgain(
  last: Rating,
  placed: Layout,
  graph: IndexGraph,
  aspect: number,
  counter: StepCounter,
): Rating {
  const now = cost(placed, graph);
  if (graph.nodes.length > NODES_MAX || Math.abs(now - last.cost) <= CHANGE_MAX * last.cost) return last;
  return { cost: now, gain: now / Math.max(1, cost(tidy(graph, aspect, counter), graph)) };
}

/** Total length of all edges. Edges that do not lead downwards count three times. */
function cost(placed: Layout, graph: IndexGraph): number {
  let sum = 0;
  for (const [from, to] of graph.edges) {
    const a = placed.at.get(at(graph.nodes, from).id);
    const b = placed.at.get(at(graph.nodes, to).id);
    if (!a || !b) continue;
    const length = Math.hypot(b.x - a.x, b.y - a.y);
    sum += b.y - a.y < LAYER_PITCH / 2 ? 3 * length : length;
  }
  return sum;
}
