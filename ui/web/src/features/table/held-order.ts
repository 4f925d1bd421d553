/** Keeps the order of table rows steady while their values change. */

/**
 * Remembers the order of rows. While somebody points at a table, its rows must not change places, because the person would click
 * the wrong one.
 */
export class HeldOrder {
  private places = new Map<string, number>();
  private query = "";

  /**
   * Returns `sorted` if the order may change. Otherwise returns the rows in their last order, with new rows at the end. A new
   * `question` always gives a new order. It names what the user has chosen, for example the column to sort by.
   */
  apply<Row>(sorted: readonly Row[], id: (row: Row) => string, isHeld: boolean, query = ""): readonly Row[] {
    const isSame = query === this.query;
    this.query = query;
    const rows = isHeld && isSame ? this.inLastOrder(sorted, id) : sorted;
    this.places = new Map(rows.map((row, i) => [id(row), i]));
    return rows;
  }

  private inLastOrder<Row>(sorted: readonly Row[], id: (row: Row) => string): Row[] {
    const place = (row: Row): number => this.places.get(id(row)) ?? Infinity;
    const placed = sorted.map((row) => ({ row, place: place(row) }));
    // `sort` keeps the order of equal entries, so new rows stay in the order of `sorted`.
    return placed.sort((a, b) => (a.place === b.place ? 0 : a.place - b.place)).map(({ row }) => row);
  }
}
