/**
 * Packs rectangles, so that the result has about the shape of the screen. They keep their order, like words in a text, so a further
 * rectangle never exchanges two others. They fill shelves from left to right. One goes below the previous one if the shelf is high enough.
 */
import { at, type Point, type StepCounter } from "./geometry";

export interface Size {
  width: number;
  height: number;
}

/** Shelf widths to try. 1 is the width if the rectangles filled the wanted shape without empty space. */
const SHELF_WIDTHS = Array.from({ length: 24 }, (_, i) => 1.9 / 1.04 ** i);
/** Shelf heights to try, relative to the highest rectangle. A shelf is always as high as its own highest one. */
const SHELF_HEIGHTS = [0, 1, 1.15, 1.3, 1.5, 1.75];

/** The first rectangles keep their arrangement, unless the others then make the map larger than necessary by this factor. */
const TOLERANCE = 1.15;

export interface Room {
  gap: number;
  /** The wanted ratio of width to height, with the further width `aside`. */
  aspect: number;
  aside?: number;
}

/** The top left corners. The rectangles after the first `lasting` ones come and go, so they should not move these. */
export function pack(
  sizes: readonly Size[],
  { gap, aspect, aside = 0 }: Room,
  counter: StepCounter,
  lasting = sizes.length,
): Point[] {
  const all = sizes.map(({ width, height }) => ({ width: width + gap, height: height + gap }));
  const extentOf = (some: readonly Size[], shelf: Size): number => {
    counter.steps += some.length;
    const { width, height } = fillShelves(some, shelf);
    return Math.max((width + aside) / aspect, height);
  };
  const bestShelf = (some: readonly Size[]): Size => {
    const area = some.reduce((sum, { width, height }) => sum + width * height, 0);
    const highest = some.reduce((most, { height }) => Math.max(most, height), 0);
    const shelves = SHELF_HEIGHTS.flatMap((high) =>
      SHELF_WIDTHS.map((wide) => ({ width: wide * Math.sqrt(area * aspect), height: high * highest })),
    );
    const extents = shelves.map((shelf) => extentOf(some, shelf));
    return at(shelves, extents.indexOf(Math.min(...extents)));
  };
  const best = bestShelf(all);
  const usual = lasting > 0 && lasting < all.length ? bestShelf(all.slice(0, lasting)) : best;
  return fillShelves(all, extentOf(all, usual) <= TOLERANCE * extentOf(all, best) ? usual : best).corners;
}

function fillShelves(sizes: readonly Size[], shelf: Size): Size & { corners: Point[] } {
  const all = { width: 0, height: 0 };
  let top = 0;
  let column = { left: 0, right: 0, bottom: 0 };
  const corners = sizes.map(({ width, height }) => {
    const fitsBelow =
      column.bottom + height <= Math.max(top + shelf.height, all.height) &&
      column.left + width <= Math.max(shelf.width, column.right);
    if (!fitsBelow) {
      const left = column.right + width <= shelf.width ? column.right : 0;
      if (left === 0) top = all.height;
      column = { left, right: left, bottom: top };
    }
    const corner = { x: column.left, y: column.bottom };
    column.right = Math.max(column.right, column.left + width);
    column.bottom += height;
    all.width = Math.max(all.width, column.right);
    all.height = Math.max(all.height, column.bottom);
    return corner;
  });
  return { ...all, corners };
}
