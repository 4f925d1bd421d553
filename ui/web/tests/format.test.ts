import { expect, test } from "vitest";
import * as format from "../src/core/format";

test("values are formatted by their type", () => {
  const now = Date.parse("2026-11-22T10:00:00Z");
  const cases: [string, string, string][] = [
    ["", "plain", "plain"],
    ["duration", "7384", "2h 3m"],
    ["duration", "0", "0s"],
    ["duration", "-5", "0s"],
    ["duration", "90061", "1d 1h"],
    ["duration", "soon", "soon"],
    ["datetime", "2026-11-22T09:14:03Z", "45m ago"],
    ["datetime", "2026-11-22T10:00:05Z", "just now"],
    ["datetime", "yesterday", "yesterday"],
    ["filesize", "1536", "1.5 KB"],
    ["filesize", "", ""],
    ["percent", "12.345", "12 %"],
    ["unknown", "42", "42"],
  ];
  for (const [type, value, want] of cases)
    expect(format.formatValue(type, value, now).text, `${type} ${value}`).toBe(want);
});

test("metrics are formatted with units", () => {
  const cases: [string, number, string, string][] = [
    ["percent", 0, "0 %", "0%"],
    ["percent", 4.25, "4.3 %", "4.3%"],
    ["percent", 47.4, "47 %", "47%"],
    ["percent", 99.96, "99.96 %", "100%"],
    ["filesize", 0, "0 B", "0B"],
    ["filesize", 189 * 1024 * 1024, "189 MB", "189M"],
    ["filesize", 1.5 * 1024 ** 3, "1.5 GB", "1.5G"],
    ["rate", 0.4, "0.4 B/s", "0B/s"],
    ["rate", 1010, "1,010 B/s", "1010B/s"],
    ["rate", 200_000, "195 KB/s", "195K/s"],
    ["integer", 1234.6, "1,235", "1,235"],
    ["", 0.42, "0.42", "0.42"],
    ["", 1234.5, "1,235", "1,235"],
  ];
  for (const [kind, value, long, short] of cases) {
    expect(format.formatMetric(kind, value), `${kind} ${value}`).toBe(long);
    expect(format.formatMetricShort(kind, value), `${kind} ${value} short`).toBe(short);
  }
});

test("nouns get their plural, and long texts are cut", () => {
  expect([0, 1, 1200].map((n) => format.plural(n, "node", "nodes"))).toEqual([
    "0 nodes",
    "1 node",
    "1,200 nodes",
  ]);
  expect(["abc", "abcdef"].map((text) => format.truncate(text, 4))).toEqual(["abc", "abc…"]);
  expect(format.truncate("abcdef", 0)).toBe("abcdef");
});
