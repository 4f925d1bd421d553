import { expect, test } from "vitest";
import { columnsOf, loneIndexes, sharedSpan, type Series } from "../src/features/charts/series";
import { EMPTY_VIEW, formatHash, parseHash, formatCharts, parseCharts } from "../src/core/model/url";
import { sampleAt, sparkline } from "../src/features/charts/sparkline";

const gapMs = 15_000;

/** The value of each sample is its second. */
function seriesOf(...seconds: number[]): Series {
  return { samples: seconds.map((second) => ({ atMs: 1000 * second, value: second })), label: "" };
}

test("the address keeps an id with its separators", () => {
  const card = { topologyId: "containers", id: "a,b~c%2c;<container>" };
  const hash = formatHash({ ...EMPTY_VIEW, settings: { charts: formatCharts(card) } });
  expect(parseCharts(parseHash(hash).settings.charts ?? "")).toEqual(card);
  expect(["~~", "hosts"].map(parseCharts)).toEqual([null, null]);
});

test("in a stack, a workload that does not run has no height", () => {
  const [, ...heights] = columnsOf({ lines: [seriesOf(1, 3), seriesOf(1, 2, 3)], gapMs, isStacked: true });
  expect(heights).toEqual([
    [1, 0, 3],
    [2, 2, 6],
  ]);
});

test("a share of a limit is drawn against that limit", () => {
  const endOf = (percent: number) =>
    sparkline(seriesOf(percent, percent).samples, 100, 102, undefined, 100)?.line.split(" ").at(-1);
  expect([20, 100].map(endOf)).toEqual(["81", "1"]);
});

test("a gap interrupts the line, and a sample between two gaps is a point", () => {
  const [times, values = []] = columnsOf({ lines: [seriesOf(0, 2, 40, 80, 82)], gapMs });
  expect(values).toEqual([0, 2, null, 40, null, 80, 82]);
  expect(times).toEqual([...new Set(times)].sort((a, b) => a - b));
  expect(loneIndexes(values)).toEqual([3]);
});

test("the cursor has the nearest value, but none in a gap", () => {
  const { samples } = seriesOf(20, 22, 80, 94);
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
