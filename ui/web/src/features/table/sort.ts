/** The order of the rows of a table. */

export interface Sort {
  columnId: string;
  descending: boolean;
}

/** Id of the column with the name. */
export const NAME = "name";

/** The new order after a click on a column header. */
export function clickSort(sort: Sort, column: { id: string; numeric: boolean }): Sort {
  if (sort.columnId === column.id) return { ...sort, descending: !sort.descending };
  return { columnId: column.id, descending: column.numeric };
}

/**
 * Sorts rows by `key`. Numbers come before text, or after text if `descending`. Rows with an empty key are always last. Rows
 * with equal keys keep their order.
 */
export function sortRows<T>(rows: readonly T[], key: (row: T) => number | string, descending: boolean): T[] {
  const sorted = rows.map((row, i) => ({ row, i, key: key(row) }));
  sorted.sort(
    (a, b) =>
      Number(a.key === "") - Number(b.key === "") ||
      compare(a.key, b.key) * (descending ? -1 : 1) ||
      a.i - b.i,
  );
  return sorted.map(({ row }) => row);
}

/** Much faster than `localeCompare`. It puts `vm-2` before `vm-10`. */
const COLLATOR = new Intl.Collator(undefined, { numeric: true });

function compare(a: number | string, b: number | string): number {
  if (typeof a === "number" && typeof b === "number") return a === b ? 0 : a < b ? -1 : 1;
  if (typeof a === "string" && typeof b === "string") return COLLATOR.compare(a, b);
  return typeof a === "number" ? -1 : 1;
}
