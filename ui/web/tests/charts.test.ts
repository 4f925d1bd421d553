import { expect, test } from "vitest";
import { CHARTS_MAX, keyOf, OpenCharts, parseChartIds } from "../src/charts/address";
import { columnsOf, loneIndexes, sharedSpan, type Series } from "../src/charts/series";
import { EMPTY_VIEW, formatHash, parseHash } from "../src/model/url";
import { sampleAt } from "../src/panels/sparkline";

/** The value of each sample is its second. */
function seriesOf(...seconds: number[]): Series {
  return { samples: seconds.map((second) => ({ atMs: 1000 * second, value: second })), gapMs: 15_000 };
}

test("the address keeps charts whose ids contain its separators", () => {
  const charts = [
    { topologyId: "containers", metricId: "cpu", id: "a,b~c%2c;<container>" },
    { topologyId: "hosts", metricId: "load1", id: "h" },
  ];
  const hash = formatHash({ ...EMPTY_VIEW, settings: { charts: charts.map(keyOf).join() } });
  expect(parseChartIds(parseHash(hash).settings.charts ?? "")).toEqual(charts);
});

test("invalid, repeated and too many charts in an address are ignored", () => {
  expect(parseChartIds("a~b,a~b~c~d,~~,t~m~n,t~m~n,t~m~%").map(keyOf)).toEqual(["t~m~n"]);
  expect(parseChartIds(Array.from({ length: 99 }, (_, i) => `t~m~${i}`).join())).toHaveLength(CHARTS_MAX);
});

test("a chart above the limit replaces the oldest, and a second toggle closes it", () => {
  const settings = new Map<string, string>();
  const charts = new OpenCharts({
    hasPast: false,
    setting: (name) => settings.get(name) ?? "",
    go: { setSetting: (name, value) => void settings.set(name, value) },
  });
  for (const id of "abcdefgc") charts.toggle({ topologyId: "t", metricId: "m", id });
  expect(charts.list.map(({ id }) => id).join("")).toBe("bdefg");
});

test("a gap interrupts the line, and a sample between two gaps is a point", () => {
  const [times, values] = columnsOf(seriesOf(0, 2, 40, 80, 82));
  expect(values).toEqual([0, 2, null, 40, null, 80, 82]);
  expect(times).toEqual([...new Set(times)].sort((a, b) => a - b));
  expect(loneIndexes(values)).toEqual([3]);
});

test("the cursor has the nearest value, but none in a gap", () => {
  const { samples, gapMs } = seriesOf(20, 22, 80, 94);
  const at = (second: number) => sampleAt(samples, 1000 * second, gapMs)?.value ?? null;
  expect([0, 19, 21.5, 35, 50, 86, 88, 105, 120].map(at)).toEqual([
    null,
    20,
    22,
    null,
    null,
    80,
    94,
    94,
    null,
  ]);
});

test("the shared period begins with the oldest sample in the range, and has at least two minutes", () => {
  const from = (all: Series[], range: number) => sharedSpan(all, 1000 * range, 5_000_000).fromMs / 1000;
  expect(from([seriesOf(4000), seriesOf(3000), seriesOf()], 3600)).toBe(3000);
  expect(from([seriesOf(10)], 3600)).toBe(1400);
  expect(from([seriesOf(10)], Infinity)).toBe(10);
  expect(from([seriesOf(4990)], 3600)).toBe(4880);
  expect(from([], Infinity)).toBe(4880);
});
