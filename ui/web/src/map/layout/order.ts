/**
 * Second step of the layered layout: the order within each layer. It should have few crossings of edges. Each sweep goes
 * through the layers and sorts each of them by the median position of the neighbours in the previous layer. Then it moves
 * each vertex to the best place in its layer (sifting). The sweeps begin with several orders, and the best result is used.
 */
import { at, type StepCounter } from "./geometry";
import type { Layers } from "./layers";

/** Number of first orders, and of sweeps for each. The sweeps go alternately down and up. */
const STARTS = 8;
const SWEEPS = 2;

/** Maximum number of places by which sifting moves a vertex. It limits the time for wide layers. */
const SIFT_MAX = 8;

/**
 * Reorders the layers in place, so that few edges cross. `pulls` has the number of crossings that each real vertex saves if
 * it moves one place to the right, because of its edges to things outside the graph.
 */
export function reduceCrossings(graph: Layers, pulls: readonly number[], counter: StepCounter): void {
  const position = new Int32Array(graph.up.length);
  let best = graph.layers;
  let least = Infinity;
  for (let start = 0; start < STARTS && least > 0; start++) {
    seed(graph, position, Math.floor((start * graph.real) / STARTS));
    for (let sweep = 0; sweep < SWEEPS && least > 0; sweep++) {
      sweepOnce(graph, position, (start + sweep) % 2 === 0, counter);
      for (const layer of graph.layers) sift(graph, layer, pulls, position, counter);
      const cost = crossings(graph, position, counter) + pullCost(graph, pulls);
      if (cost >= least) continue;
      least = cost;
      best = graph.layers.map((layer) => [...layer]);
    }
  }
  graph.layers = best;
}

/** The crossings that are expected because vertices are not at the side that pulls them. */
function pullCost({ layers }: Layers, pulls: readonly number[]): number {
  let cost = 0;
  for (const layer of layers) {
    layer.forEach((vertex, i) => {
      const pull = pulls[vertex] ?? 0;
      cost += pull * (pull > 0 ? layer.length - 1 - i : -i);
    });
  }
  return cost;
}

/** Sets a first order that keeps connected vertices together: the order of a breadth-first search from `start`. */
function seed(graph: Layers, position: Int32Array, start: number): void {
  const reached = new Set([start]);
  let count = 0;
  for (const vertex of reached) {
    position[vertex] = count++;
    for (const next of at(graph.down, vertex).concat(at(graph.up, vertex))) reached.add(next);
  }
  for (const layer of graph.layers) layer.sort((a, b) => at(position, a) - at(position, b));
  number(graph.layers, position);
}

function number(layers: readonly number[][], position: Int32Array): void {
  for (const layer of layers) layer.forEach((vertex, i) => (position[vertex] = i));
}

function sweepOnce(graph: Layers, position: Int32Array, downward: boolean, counter: StepCounter): void {
  const count = graph.layers.length;
  for (let step = 1; step < count; step++) {
    const layer = at(graph.layers, downward ? step : count - 1 - step);
    const fixed = downward ? graph.up : graph.down;
    const medians = new Map(
      layer.map((vertex, i) => {
        const neighbours = at(fixed, vertex);
        counter.steps += neighbours.length + 1;
        return [vertex, neighbours.length === 0 ? i : median(neighbours.map((n) => at(position, n)))];
      }),
    );
    layer.sort((a, b) => (medians.get(a) ?? 0) - (medians.get(b) ?? 0) || at(position, a) - at(position, b));
    layer.forEach((vertex, i) => (position[vertex] = i));
  }
}

function median(values: number[]): number {
  values.sort((a, b) => a - b);
  const middle = values.length >> 1;
  return values.length % 2 === 1 ? at(values, middle) : (at(values, middle - 1) + at(values, middle)) / 2;
}

/** Moves each vertex of a layer to the place with the fewest crossings. */
function sift(
  { up, down }: Layers,
  layer: number[],
  pulls: readonly number[],
  position: Int32Array,
  counter: StepCounter,
): void {
  for (const vertex of [...layer]) {
    const gainOfPassing = (other: number): number =>
      swapGain(at(up, vertex), at(up, other), position, counter) +
      swapGain(at(down, vertex), at(down, other), position, counter) +
      (pulls[vertex] ?? 0) -
      (pulls[other] ?? 0);
    const from = layer.indexOf(vertex);
    const to = bestPlace(layer, from, gainOfPassing);
    layer.splice(from, 1);
    layer.splice(to, 0, vertex);
  }
  number([layer], position);
}

/** The best place for the vertex at `from`. `gainOfPassing` is its gain if it passes another vertex from left to right. */
function bestPlace(layer: readonly number[], from: number, gainOfPassing: (other: number) => number): number {
  let best = from;
  let most = 0;
  for (let way = -1; way <= 1; way += 2) {
    let gain = 0;
    for (let i = from + way; i >= 0 && i < layer.length && Math.abs(i - from) <= SIFT_MAX; i += way) {
      gain += way * gainOfPassing(at(layer, i));
      if (gain < most) continue;
      most = gain;
      best = i;
    }
  }
  return best;
}

/**
 * Number of crossings that disappear if two vertices side by side are swapped. `left` has the neighbours of the left vertex in
 * the next layer, `right` those of the right vertex.
 */
function swapGain(
  left: readonly number[],
  right: readonly number[],
  position: Int32Array,
  counter: StepCounter,
): number {
  let gain = 0;
  counter.steps += left.length * right.length;
  for (const a of left) for (const b of right) gain += Math.sign((position[a] ?? 0) - (position[b] ?? 0));
  return gain;
}

/**
 * Number of crossings in the whole graph. Two links cross if their upper ends and their lower ends are in opposite order. A
 * Fenwick tree counts these pairs.
 */
export function crossings(graph: Layers, position: Int32Array, counter: StepCounter): number {
  let found = 0;
  for (let i = 1; i < graph.layers.length; i++) {
    const tree = new Int32Array(at(graph.layers, i).length + 1);
    let seen = 0;
    for (const vertex of at(graph.layers, i - 1)) {
      const ends = at(graph.down, vertex).map((target) => at(position, target));
      for (const end of ends) found += seen - prefix(tree, end + 1, counter);
      for (const end of ends) add(tree, end + 1, counter);
      seen += ends.length;
    }
  }
  return found;
}

function prefix(tree: Int32Array, index: number, counter: StepCounter): number {
  let sum = 0;
  for (let i = index; i > 0; i -= i & -i) {
    counter.steps += 1;
    sum += at(tree, i);
  }
  return sum;
}

function add(tree: Int32Array, index: number, counter: StepCounter): void {
  for (let i = index; i < tree.length; i += i & -i) {
    counter.steps += 1;
    tree[i] = at(tree, i) + 1;
  }
}
