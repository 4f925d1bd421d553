/**
 * Packs rectangles, so that the result has about the shape of the screen, and connected rectangles are close together.
 *
 * The rectangles fill shelves from left to right. A small one goes below the previous one if the shelf is high enough. The
 * order decides how good the result is. So the packing begins with the highest rectangles, and then swaps pairs as long as
 * this improves the result. At the end the rectangles are enlarged to fill their shelves, so that their sides are in line.
 */
import { at, type Point, type StepCounter } from "./geometry";

export interface Size {
  width: number;
  height: number;
}

/** Instead of a rectangle, a link can lead to the left or the right side of the map. */
export const LEFT_SIDE = -1;
export const RIGHT_SIDE = -2;

/** Edges from the rectangle `from` to the rectangle `to`. */
export interface Link {
  from: number;
  to: number;
  count: number;
}

/** The top left corner of a rectangle, and its size after it was enlarged. */
export type Place = Point & Size;

/**
 * Shelf widths to try. 1 is the width if the rectangles filled the wanted shape without empty space. Of equally good widths
 * the first wins. It is the largest, so it leaves room for swaps.
 */
const SHELF_WIDTHS = Array.from({ length: 24 }, (_, i) => 1.7 / 1.04 ** i);

/** Limits for the improvement of the order. In one step, one rectangle or link is measured. */
const STEPS_MAX = 60_000;
const SWAP_ROUNDS = 3;

/** Weight of the mean length of the links, relative to the size of the map. */
const LINK_WEIGHT = 0.5;

/** A link that leads upwards counts as this many, because clients should be above servers. */
const UPWARD = 2;

/** Maximum share by which a rectangle is enlarged. With more, small boxes would look empty. */
const ENLARGED_MAX = 0.4;

/** `aspect` is the wanted ratio of width to height. `aside` is additional width that the map needs beside the rectangles. */
export function pack(
  sizes: readonly Size[],
  links: readonly Link[],
  gap: number,
  aspect: number,
  counter: StepCounter,
  aside = 0,
): Place[] {
  if (sizes.length < 2) return sizes.map(({ width, height }) => ({ x: 0, y: 0, width, height }));
  const spaced = sizes.map(({ width, height }) => ({ width: width + gap, height: height + gap }));
  const limits = shelfWidths(spaced, aspect);
  const order = sizes.map((_, i) => i).sort((a, b) => at(sizes, b).height - at(sizes, a).height || a - b);
  let best: Packing = { shelves: [], score: Infinity, limit: 0, isReversed: false };
  const attempt = (limit: number, isReversed: boolean): boolean => {
    counter.steps += sizes.length + links.length;
    const shelves = fillShelves(order, spaced, limit);
    if (isReversed) shelves.reverse();
    const score = scoreOf(shelves, spaced, links, aspect, aside);
    const isBetter = score < best.score - 0.5;
    if (isBetter) best = { shelves, score, limit, isReversed };
    return isBetter;
  };
  const end = counter.steps + STEPS_MAX;
  for (let round = 0; round < SWAP_ROUNDS && counter.steps < end; round++) {
    const before = best;
    // The highest rectangles are first. But if they have the servers, the lower ones must be above them.
    for (const limit of limits) for (const isReversed of [false, true]) attempt(limit, isReversed);
    for (let distance = 1; distance < order.length; distance++) {
      for (let i = distance; i < order.length && counter.steps < end; i++) {
        swap(order, i - distance, i);
        if (!attempt(best.limit, best.isReversed)) swap(order, i - distance, i);
      }
    }
    if (best === before) break;
  }
  return enlarged(best.shelves, spaced).map(({ x, y, width, height }) => ({
    x,
    y,
    width: width - gap,
    height: height - gap,
  }));
}

function shelfWidths(sizes: readonly Size[], aspect: number): number[] {
  const area = sizes.reduce((sum, { width, height }) => sum + width * height, 0);
  const widest = sizes.reduce((most, { width }) => Math.max(most, width), 0);
  return SHELF_WIDTHS.map((share) => Math.max(widest, share * Math.sqrt(area * aspect)));
}

interface Packing {
  shelves: Shelf[];
  score: number;
  /** The maximum width of a shelf, and whether the first shelf is at the bottom. */
  limit: number;
  isReversed: boolean;
}

/** Rectangles below each other. */
interface Column {
  items: number[];
  width: number;
  height: number;
}

interface Shelf {
  columns: Column[];
  width: number;
  height: number;
}

function swap(order: number[], i: number, j: number): void {
  [order[i], order[j]] = [at(order, j), at(order, i)];
}

function fillShelves(order: readonly number[], sizes: readonly Size[], limit: number): Shelf[] {
  const shelves: Shelf[] = [];
  for (const item of order) {
    const { width, height } = at(sizes, item);
    let shelf = shelves.at(-1);
    const column = shelf?.columns.at(-1);
    if (shelf && column && width <= column.width && column.height + height <= shelf.height) {
      column.items.push(item);
      column.height += height;
      continue;
    }
    if (!shelf || shelf.width + width > limit + 1)
      shelves.push((shelf = { columns: [], width: 0, height: 0 }));
    shelf.columns.push({ items: [item], width, height });
    shelf.width += width;
    shelf.height = Math.max(shelf.height, height);
  }
  return shelves;
}

/** The places of the rectangles, which fill their shelves. */
function enlarged(shelves: readonly Shelf[], sizes: readonly Size[]): Place[] {
  const places: Place[] = [];
  const widest = shelves.reduce((most, { width }) => Math.max(most, width), 0);
  let top = 0;
  for (const { columns, width, height } of shelves) {
    const wider = Math.min(widest / width, 1 + ENLARGED_MAX);
    let left = 0;
    for (const column of columns) {
      let y = top;
      const higher = Math.min(height / column.height, 1 + ENLARGED_MAX);
      for (const item of column.items) {
        places[item] = { x: left, y, width: column.width * wider, height: at(sizes, item).height * higher };
        y += at(sizes, item).height * higher;
      }
      left += column.width * wider;
    }
    top += height;
  }
  return places;
}

/** The size of the map on the screen and the mean length of the links. Lower is better. */
function scoreOf(
  shelves: readonly Shelf[],
  sizes: readonly Size[],
  links: readonly Link[],
  aspect: number,
  aside: number,
): number {
  const places = enlarged(shelves, sizes);
  const width = shelves.reduce((most, shelf) => Math.max(most, shelf.width), 0);
  const height = shelves.reduce((sum, shelf) => sum + shelf.height, 0);
  let length = 0;
  let total = 0;
  for (const { from, to, count } of links) {
    const a = from < 0 ? sideOf(from, width, middle(at(places, to))) : middle(at(places, from));
    const b = to < 0 ? sideOf(to, width, a) : middle(at(places, to));
    const distance = Math.abs(a.x - b.x) / aspect + Math.abs(a.y - b.y);
    length += count * distance * (b.y < a.y ? UPWARD : 1);
    total += count;
  }
  return Math.max((width + aside) / aspect, height) + LINK_WEIGHT * (length / Math.max(1, total));
}

/** The point at a side of the map that is nearest to `other`. */
function sideOf(side: number, width: number, { y }: Point): Point {
  return { x: side === LEFT_SIDE ? 0 : width, y };
}

function middle({ x, y, width, height }: Place): Point {
  return { x: x + width / 2, y: y + height / 2 };
}
