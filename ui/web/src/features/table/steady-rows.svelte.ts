import { on } from "svelte/events";
import { HeldOrder } from "./held-order";
import type { Sort } from "./sort";

/** Keeps the rows of a table in place while the pointer or the focus is in the table. */
export class SteadyRows {
  private isPointed = $state(false);
  private isFocused = $state(false);
  private readonly order = new HeldOrder();

  /** An attachment for the element of the table. Its listeners end with the element. */
  readonly watch = (table: HTMLElement): void => {
    // Removing a focused row causes an event while Svelte updates the page. Only listeners from `on` may change state then.
    on(table, "pointerenter", () => (this.isPointed = true));
    on(table, "pointerleave", () => (this.isPointed = false));
    on(table, "focusin", () => (this.isFocused = true));
    on(table, "focusout", () => (this.isFocused = false));
  };

  /** The rows in the order to show. `sorted` has the current order, and `question` is what the user wants to see. */
  apply<Row>(sorted: readonly Row[], id: (row: Row) => string, sort: Sort, query = ""): readonly Row[] {
    const whole = [sort.columnId, sort.descending, query].join("\u0000");
    return this.order.apply(sorted, id, this.isPointed || this.isFocused, whole);
  }
}
