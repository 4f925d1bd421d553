import { expect, test } from "vitest";
import { parseNode, type Metric } from "../src/core/protocol/protocol";
import { groupProblems, disabledSources, sourceProblems } from "../src/core/protocol/sources";
import { recentSamples, sparkline } from "../src/features/charts/sparkline";
import { clickSort, NAME, sortRows } from "../src/features/table/sort";
import { defaultSort } from "../src/features/panels/table";

function metric(samples: [number, number][]): Metric {
  const rows = samples.map(([seconds, value]) => ({ date: new Date(seconds * 1000).toISOString(), value }));
  const parsed = parseNode({ id: "n", metrics: [{ id: "m", samples: rows }] })?.metrics[0];
  if (!parsed) throw new Error("no metric");
  return parsed;
}

test("a sparkline ends with the newest sample and is interrupted where samples are missing", () => {
  const cases: [string, [number, number][], string | null][] = [
    ["no samples", [], null],
    ["one sample", [[0, 1]], null],
    [
      "a rise",
      [
        [0, 0],
        [12, 10],
      ],
      "M90 19L100 3.3",
    ],
    [
      "out of order",
      [
        [12, 10],
        [0, 0],
      ],
      "M90 19L100 3.3",
    ],
    [
      "a gap",
      [
        [0, 10],
        [60, 10],
      ],
      "M50 3.3M100 3.3",
    ],
    [
      "all zero",
      [
        [0, 0],
        [12, 0],
      ],
      "M90 19L100 19",
    ],
    [
      "a sample that is too old",
      [
        [0, 5],
        [600, 10],
        [612, 10],
      ],
      "M90 3.3L100 3.3",
    ],
  ];
  for (const [what, samples, want] of cases) {
    expect(sparkline(recentSamples(metric(samples)), 100, 20)?.line ?? null, what).toBe(want);
  }
});

test("rows are sorted by number or text, and equal rows keep their order", () => {
  const cases: [(number | string)[], boolean, (number | string)[]][] = [
    [[3, 1, 2], false, [1, 2, 3]],
    [[3, 1, 2], true, [3, 2, 1]],
    [["b", "a"], false, ["a", "b"]],
    [["b", 1, ""], false, [1, "b", ""]],
    [["b", "", 1], true, ["b", 1, ""]],
  ];
  for (const [rows, descending, want] of cases)
    expect(sortRows(rows, (row) => row, descending)).toEqual(want);
  const pairs = [
    { key: 1, name: "x" },
    { key: 1, name: "y" },
  ];
  expect(sortRows(pairs, ({ key }) => key, true)).toEqual(pairs);
});

test("a click on a column sorts by it, and a second click reverses the order", () => {
  const column = (id: string, dataType: string, isDefault: boolean) => ({
    id,
    label: id,
    dataType,
    defaultSort: isDefault,
  });
  const start = defaultSort([column("port", "number", false), column("count", "number", true)]);
  expect(start).toEqual({ columnId: "count", descending: true });
  expect(clickSort(start, { id: "count", numeric: true })).toEqual({ columnId: "count", descending: false });
  expect(clickSort(start, { id: NAME, numeric: false })).toEqual({ columnId: NAME, descending: false });
  expect(defaultSort([])).toEqual({ columnId: NAME, descending: false });
});

test("sources without data come before degraded ones", () => {
  const source = (name: string, state: "ok" | "degraded" | "off") => ({
    name,
    state,
    mode: "",
    reason: "",
    cpuPercent: 0,
    lost: 0,
  });
  const probe = {
    id: "p",
    hostname: "h",
    version: "",
    stale: null,
    sources: [source("a", "ok"), source("b", "degraded"), source("c", "off")],
  };
  const chosen = { ...source("d", "off"), mode: "disabled" };
  const absent = { ...source("e", "off"), mode: "absent" };
  probe.sources.push(chosen, absent);
  expect(disabledSources([probe]).map((entry) => entry.source.name)).toEqual(["d", "e"]);
  expect(sourceProblems([probe]).map((problem) => problem.source.name)).toEqual(["c", "b"]);
  const other = {
    ...probe,
    id: "q",
    hostname: "other",
    sources: [{ ...source("b", "degraded"), reason: "else" }, source("c", "off")],
  };
  const groups = groupProblems(sourceProblems([probe, other])).map(({ source, hosts }) => [
    source.name,
    source.reason,
    hosts,
  ]);
  const own = probe.hostname;
  expect(groups).toEqual([
    ["c", "", [own, "other"]],
    ["b", "", [own]],
    ["b", "else", ["other"]],
  ]);
});
