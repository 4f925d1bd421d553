import { expect, test } from "vitest";
import { valueTicks } from "../src/map/metrics/round";
import { fillOf, valueAt } from "../src/map/metrics/scale";
import { formatMetric } from "../src/core/format";
import { metricChoices } from "../src/core/model/metrics";
import { columnsOf } from "../src/features/table/columns";
import { node } from "./fixtures";

const KB = 1024;
const MB = 1024 * KB;

/** One node for each value. The ids of the nodes are their indexes. */
function nodesOf(values: number[], metric: object = {}) {
  return values.map((value, i) => node(String(i), { metrics: [{ id: "m", label: "M", value, ...metric }] }));
}

test("the scale depends on the metric, and ends at a round value", () => {
  const rate = { format: "rate" };
  const cases: [string, number[], { id?: string } & Record<string, unknown>, object, number[]][] = [
    ["small shares", [1.5, 3], { max: 100 }, { kind: "linear", full: 5 }, [0.3, 0.6]],
    ["all are idle", [0.25], { max: 100 }, { full: 1 }, [0.25]],
    ["above the maximum", [10], { max: 4 }, { full: 10 }, [1]],
    ["zero and less", [0, -9], {}, { full: 1 }, [0, 0]],
    ["bytes", [96 * MB], { format: "filesize" }, { full: 128 * MB }, [0.75]],
    ["rates", [0, KB, 32 * KB, MB], rate, { kind: "logarithmic", full: MB }, [0, 0, 0.5, 1]],
    ["idle rates", [2 * KB], rate, { full: MB }, [0.1]],
    ["high rates", [8 * MB], rate, { full: 16 * MB }, [13 / 14]],
    ["load", [0, 1], { id: "load1" }, { kind: "logarithmic", full: 10 }, [0, 0.5]],
    ["hosts", [2, 9], { id: "host_mem", max: 8 }, { kind: "share" }, [0.25, 1]],
  ];
  for (const [what, values, metric, scale, levels] of cases) {
    const fill = fillOf(nodesOf(values, metric), metric.id ?? "m");
    expect(fill?.scale, what).toMatchObject(scale);
    expect(
      [...(fill?.levels.values() ?? [])].map(({ level }) => level),
      what,
    ).toEqual(levels.map((level): unknown => expect.closeTo(level)));
  }
});

test("the legend has the value that fills half of a node", () => {
  expect(valueAt(0.5, { kind: "linear", empty: 0, full: 50 })).toBe(25);
  expect(valueAt(0.5, { kind: "logarithmic", empty: KB, full: 4 * MB })).toBe(64 * KB);
});

test("a metric without values fills nothing and cannot be chosen", () => {
  const empty = nodesOf([1], { valueEmpty: true });
  expect(fillOf(empty, "m")).toBeNull();
  expect(metricChoices(empty)).toEqual([]);
  expect(metricChoices(nodesOf([1, 2]))).toEqual([{ id: "m", label: "M" }]);
});

test("a value axis has round steps and includes the highest value", () => {
  const cases: [string, number, number, string][] = [
    ["percent", 47, 5, "0 %, 10 %, 20 %, 30 %, 40 %, 50 %"],
    ["percent", 47, 2, "0 %, 50 %"],
    ["percent", 0.004, 4, "0 %, 0.1 %"],
    ["rate", 1.1 * MB, 4, "0 B/s, 512 KB/s, 1 MB/s, 1.5 MB/s"],
    ["rate", 0, 4, "0 B/s, 1 B/s"],
    ["filesize", 3, 5, "0 B, 1 B, 2 B, 3 B"],
    ["integer", 2, 5, "0, 1, 2"],
  ];
  for (const [format, highest, steps, want] of cases)
    expect(
      valueTicks(format, highest, steps)
        .map((value) => formatMetric(format, value))
        .join(", "),
    ).toBe(want);
});

test("the table shows rates on request, and CSV has their unit", () => {
  const metrics = ["percent", "filesize", "rate"].map((format, priority) => ({
    id: format,
    format,
    priority,
  }));
  const column = columnsOf([node("a", { metrics })], false).find(({ id }) => id === "rate");
  expect([column?.importance, column?.unit, column?.format(2 * KB, 0)]).toEqual([0, "B/s", "2 KB/s"]);
});
