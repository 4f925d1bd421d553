import { expect, test } from "vitest";
import { figureLabel } from "../src/map/appearance/edge-label";
import { parseStats, sumOfStats, type EdgeStats } from "../src/core/protocol/edges";

test("an arrow shows the figure of its edges that matters most", () => {
  const cases: [Partial<EdgeStats>[], string][] = [
    [[{ sent: 20 }], ""],
    [[{ sent: 1024, received: 1024 }], "2 KB/s"],
    [[{ sent: 1024, requestRate: 3 }, { requestRate: 9 }], "12 req/s"],
    [[{ requestRate: 3, p95Micros: 800_000 }, { requestRate: 9 }], "p95 800 ms"],
    [[{ requestRate: 3, errorPercent: 100, p95Micros: 800_000 }, { requestRate: 9 }], "25 % errors"],
    [[{ requestRate: 3, stale: { state: "gone", sinceMs: 0 } }], ""],
  ];
  for (const [edges, want] of cases)
    expect(figureLabel(edges.map((one) => ({ ...parseStats({}), ...one })).reduce(sumOfStats)).text).toBe(
      want,
    );
});
