/** Cells of the tables in the details panel. */
import { formatMetric, formatValue } from "../../core/format";
import type { Column } from "../../core/protocol/node-details";
import type { NodeSummary } from "../../core/protocol/protocol";
import { NAME, type Sort } from "../table/sort";

export interface Cell {
  text: string;
  title: string;
  /** The value to sort by. Empty if the cell has no value. */
  sort: number | string;
  numeric: boolean;
}

const EMPTY: Cell = { text: "", title: "", sort: "", numeric: false };

/** A node's value in a column. It comes from the metric or the metadata row that has the same id as the column. */
export function nodeCell(node: NodeSummary, column: Column, nowMs: number): Cell {
  const metric = node.metrics.find((entry) => entry.id === column.id);
  if (metric) {
    const text = metric.valueEmpty ? "" : formatMetric(metric.format, metric.value);
    return { text, title: text, sort: metric.valueEmpty ? "" : metric.value, numeric: true };
  }
  const row = node.metadata.find((entry) => entry.id === column.id);
  return row ? textCell(row.value, column.dataType || row.dataType, nowMs) : EMPTY;
}

function textCell(value: string, dataType: string, nowMs: number): Cell {
  const { text, title } = formatValue(dataType, value, nowMs);
  const number = value.trim() === "" ? NaN : Number(value);
  const instant = dataType === "datetime" ? Date.parse(value) : NaN;
  const sort = Number.isFinite(instant) ? instant : Number.isFinite(number) ? number : value.toLowerCase();
  return { text, title, sort, numeric: dataType === "number" || Number.isFinite(number) };
}

/**
 * The initial order of a table. If the peer declares a column for sorting, rows are sorted by this column, with the highest
 * number first. Otherwise they are sorted by name.
 */
export function defaultSort(columns: readonly Column[]): Sort {
  const column = columns.find((entry) => entry.defaultSort);
  return column
    ? { columnId: column.id, descending: column.dataType === "number" }
    : { columnId: NAME, descending: false };
}
