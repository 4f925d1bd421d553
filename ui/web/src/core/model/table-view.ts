/** The order and the columns of the table. This is part of the view, so links contain it. */

export interface TableView {
  /** Id of the column to sort by, after `-` if the largest value comes first. Empty for the default order. */
  sort: string;
  /** Ids of the chosen columns. Empty for the default columns. */
  columns: readonly string[];
}

export const DEFAULT_TABLE: TableView = { sort: "", columns: [] };

const SORT = "sort";
const COLUMNS = "columns";

/** The parameters of the URL that belong to the table. */
export const TABLE_PARAMS: readonly string[] = [SORT, COLUMNS];

/** Maximum number of columns in a link. The rest is ignored. */
const COLUMNS_MAX = 40;

export function parseTable(params: URLSearchParams): TableView {
  const columns = (params.get(COLUMNS) ?? "").split(",").filter((id) => id !== "");
  return {
    sort: params.get(SORT) ?? "",
    columns: [...new Set(columns)].slice(0, COLUMNS_MAX),
  };
}

/** Adds the parameters of a table. {@link parseTable} does the opposite. */
export function addTable(params: URLSearchParams, { sort, columns }: TableView): void {
  if (sort !== "") params.set(SORT, sort);
  if (columns.length > 0) params.set(COLUMNS, columns.join(","));
}
