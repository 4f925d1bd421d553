/** Finds the cell that the pointer or the keyboard means. */
import type { Point } from "../layout/geometry";
import type { Block, Cell, Comb } from "./comb";

export function cellAt({ cells, radius }: Comb, { x, y }: Point): Cell | undefined {
  return cheapest(cells, (cell) => {
    const square = (cell.x - x) ** 2 + (cell.y - y) ** 2;
    return square <= radius ** 2 ? square : Infinity;
  });
}

/** The block whose title is at this point. */
export function titleAt({ blocks, titlePx }: Comb, { x, y }: Point): Block | undefined {
  return blocks.find(
    ({ left, top, width, places }) =>
      x >= left && x < left + width && y >= top && y < top + titlePx && places.some((id) => id !== null),
  );
}

/** The cell to which a key leads. At the edge it is `from`. `undefined` if the key moves nothing. */
export function cellAfterKey({ cells, radius }: Comb, from: Cell, key: string): Cell | undefined {
  const at = cells.indexOf(from);
  // Rows are shifted against each other. Preferring the right side downwards and the left side upwards makes the two keys undo each other.
  const vertical = (sign: number): Cell | undefined =>
    cheapest(cells, ({ x, y }) => {
      const ahead = sign * (y - from.y);
      return ahead < radius ? Infinity : ahead + Math.abs(x - from.x - sign);
    });
  const firstOf = (block: Block | undefined): Cell | undefined => cells.find((cell) => cell.block === block);
  switch (key) {
    case "ArrowRight":
      return cells[at + 1] ?? from;
    case "ArrowLeft":
      return cells[at - 1] ?? from;
    case "ArrowDown":
      return vertical(1) ?? from;
    case "ArrowUp":
      return vertical(-1) ?? from;
    case "PageDown":
      return cells.slice(at).find(({ block }) => block !== from.block) ?? from;
    case "PageUp":
      return firstOf(cells[cells.findIndex(({ block }) => block === from.block) - 1]?.block) ?? cells[0];
    case "Home":
      return cells[0];
    case "End":
      return cells.at(-1);
    default:
      return undefined;
  }
}

/** The cell with the lowest finite cost. */
function cheapest(cells: readonly Cell[], costOf: (cell: Cell) => number): Cell | undefined {
  let best: Cell | undefined;
  let lowest = Infinity;
  for (const cell of cells) {
    const cost = costOf(cell);
    if (cost < lowest) [best, lowest] = [cell, cost];
  }
  return best;
}
