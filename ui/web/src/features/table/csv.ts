/** Writes a table as CSV (RFC 4180), for spreadsheets. */

/** Excel reads a file as UTF-8 only if it begins with this. */
const BYTE_ORDER_MARK = "\uFEFF";

export function csvFile(rows: readonly (readonly string[])[]): Blob {
  return new Blob([BYTE_ORDER_MARK, toCsv(rows)], { type: "text/csv" });
}

export function toCsv(rows: readonly (readonly string[])[]): string {
  return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("");
}

/**
 * Other people choose the names of containers. A spreadsheet runs a cell as a formula if it begins with `=`, `+`, `-` or `@`. In many
 * languages, a spreadsheet also begins a new cell after a semicolon or a tab. It then ignores the quotes, so a line break begins a cell
 * too. Some spreadsheets skip spaces first.
 */
const BEFORE_FORMULA = /(?<=^|[;\t\r\n])(?=[" ]*[=+\-@\t\r])/g;

function cell(value: string): string {
  const isNumber = value.trim() !== "" && Number.isFinite(Number(value));
  const safe = isNumber ? value : value.replace(BEFORE_FORMULA, "'");
  return /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
