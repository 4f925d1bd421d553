/**
 * Third step of the layered layout: the coordinates. Each vertex is placed as close to the mean x of its neighbours as the
 * order and the gaps allow. For one layer this problem is isotonic regression, which the pool adjacent violators algorithm
 * solves exactly. The layers are processed several times, alternately from top to bottom and from bottom to top.
 */
import { at, CELL_HEIGHT, GAP_X, LAYER_GAP, ROW_GAP, type Point, type StepCounter } from "./geometry";
import type { Layers } from "./layers";

const SWEEPS = 8;

/** Weight of virtual vertices, the corners of long edges. It is higher than that of nodes, so long edges are straight. */
const VIRTUAL_WEIGHT = 3;

/** Weight of a vertex that has no neighbours to align with. It is low, so that the vertex makes room for others. */
const IDLE_WEIGHT = 0.05;

/** Space beside a long edge that passes a node, and between two such edges. */
const EDGE_GAP_NODE = 14;
const EDGE_GAP_EDGE = 10;

/** Returns the positions of the real vertices. `widths` has the width of each of them. */
export function coordinates(
  graph: Layers,
  widths: readonly number[],
  aspect: number,
  counter: StepCounter,
): Point[] {
  const limit = layerWidthMax(widths, aspect);
  const rows = graph.layers.map((layer) => rowCount(layer, widths, limit));
  const gaps = graph.layers.map((layer, i) => layerGaps(layer, widths, at(rows, i)));
  const x = new Float64Array(graph.up.length);
  graph.layers.forEach((layer, i) => {
    const offsets = cumulative(at(gaps, i));
    const middle = (offsets.at(-1) ?? 0) / 2;
    layer.forEach((vertex, k) => (x[vertex] = at(offsets, k) - middle));
  });
  const both = graph.up.map((up, vertex) => [...up, ...at(graph.down, vertex)]);
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    const downward = sweep % 2 === 0;
    const neighbours = sweep >= SWEEPS - 4 ? both : downward ? graph.up : graph.down;
    for (let step = 0; step < graph.layers.length; step++) {
      const i = downward ? step : graph.layers.length - 1 - step;
      settle(graph, at(graph.layers, i), at(gaps, i), neighbours, x, counter);
    }
  }
  return withRows(graph, rows, x);
}

/**
 * Maximum width of a row. Wide layers have several rows, so that forty clients of one server do not form a long line. A row
 * may be as wide as the whole graph if it had the wanted shape.
 */
function layerWidthMax(widths: readonly number[], aspect: number): number {
  const total = widths.reduce((sum, width) => sum + width + GAP_X, 0);
  const area = total * (CELL_HEIGHT + LAYER_GAP);
  return Math.max(ROW_MIN * (total / Math.max(1, widths.length)), Math.sqrt(area * aspect) * 1.25);
}

/** A layer with at most this many nodes of mean width has one row. */
const ROW_MIN = 10;

function rowCount(layer: readonly number[], widths: readonly number[], limit: number): number {
  const width = layer.reduce(
    (sum, vertex) => sum + (vertex < widths.length ? at(widths, vertex) + GAP_X : 0),
    0,
  );
  return Math.ceil(width / limit) || 1;
}

/** Minimum horizontal distance between each vertex and its left neighbour in the layer. It is 0 for the first vertex. */
function layerGaps(layer: readonly number[], widths: readonly number[], rows: number): number[] {
  const widthOf = (vertex: number): number => widths[vertex] ?? 0;
  const widest = layer.reduce((most, vertex) => Math.max(most, widthOf(vertex)), 0);
  return layer.map((vertex, i) => {
    if (i === 0) return 0;
    const before = at(layer, i - 1);
    const virtual = Number(vertex >= widths.length) + Number(before >= widths.length);
    if (virtual === 2) return EDGE_GAP_EDGE;
    if (virtual === 1) return (widthOf(vertex) + widthOf(before)) / 2 + EDGE_GAP_NODE;
    return rows > 1 ? (widest + GAP_X) / rows : (widthOf(vertex) + widthOf(before)) / 2 + GAP_X;
  });
}

function cumulative(gaps: readonly number[]): number[] {
  let sum = 0;
  return gaps.map((gap) => (sum += gap));
}

function settle(
  graph: Layers,
  layer: readonly number[],
  gaps: readonly number[],
  neighbours: readonly number[][],
  x: Float64Array,
  counter: StepCounter,
): void {
  const offsets = cumulative(gaps);
  const wanted: number[] = [];
  const weights: number[] = [];
  layer.forEach((vertex, i) => {
    const around = at(neighbours, vertex);
    counter.steps += around.length + 1;
    const mean = around.reduce((sum, n) => sum + at(x, n), 0) / around.length;
    wanted.push((around.length > 0 ? mean : at(x, vertex)) - at(offsets, i));
    weights.push(around.length === 0 ? IDLE_WEIGHT : vertex >= graph.real ? VIRTUAL_WEIGHT : 1);
  });
  isotonic(wanted, weights).forEach((value, i) => (x[at(layer, i)] = value + at(offsets, i)));
}

/** Isotonic regression: the non-decreasing sequence with the smallest weighted squared distance from `wanted`. */
export function isotonic(wanted: readonly number[], weights: readonly number[]): number[] {
  const pools: { mean: number; weight: number; size: number }[] = [];
  wanted.forEach((value, i) => {
    let pool = { mean: value, weight: at(weights, i), size: 1 };
    for (let last = pools.at(-1); last && last.mean > pool.mean; last = pools.at(-1)) {
      const weight = last.weight + pool.weight;
      const mean = (last.mean * last.weight + pool.mean * pool.weight) / weight;
      pool = { mean, weight, size: last.size + pool.size };
      pools.pop();
    }
    pools.push(pool);
  });
  const values: number[] = [];
  for (const { mean, size } of pools) for (let i = 0; i < size; i++) values.push(mean);
  return values;
}

/** The layers from top to bottom. Neighbours in a layer are in different rows, so there is a gap above each node. */
function withRows(graph: Layers, rows: readonly number[], x: Float64Array): Point[] {
  const points: Point[] = [];
  let top = 0;
  graph.layers.forEach((layer, i) => {
    const count = at(rows, i);
    layer
      .filter((vertex) => vertex < graph.real)
      .forEach((vertex, k) => {
        points[vertex] = { x: at(x, vertex), y: top + (k % count) * (CELL_HEIGHT + ROW_GAP) };
      });
    top += count * (CELL_HEIGHT + ROW_GAP) - ROW_GAP + LAYER_GAP;
  });
  return points;
}
