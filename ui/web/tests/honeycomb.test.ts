import { describe, expect, it } from "vitest";
import { arrange, update, type Cell, type Comb, type Member } from "../src/honeycomb/comb";
import { cellAfterKey, cellAt } from "../src/honeycomb/navigation";
import { scaleOf, stepOf } from "../src/honeycomb/scale";

const DESKTOP = { width: 1424, height: 680 };
const PHONE = { width: 374, height: 520 };

function members(count: number, groups: number, prefix = "n"): Member[] {
  return Array.from({ length: count }, (_, i) => ({
    id: `${prefix}${i}`,
    label: `${prefix}${i}`,
    group: `${prefix}-group-${i % groups}`,
  }));
}

const placesOf = ({ cells }: Comb): Record<string, string> =>
  Object.fromEntries(cells.map(({ id, x, y }) => [id, `${x} ${y}`]));

function cellOf({ cells }: Comb, id: string): Cell {
  const cell = cells.find((one) => one.id === id);
  if (!cell) throw new Error(`${id} has no cell`);
  return cell;
}

function overlaps({ cells, radius }: Comb): boolean {
  const near = (a: Cell, b: Cell): boolean => Math.hypot(a.x - b.x, a.y - b.y) < Math.sqrt(3) * radius - 0.01;
  return cells.some((a, i) => cells.slice(0, i).some((b) => near(a, b)));
}

describe("places", () => {
  it.each([
    [7, 2, PHONE],
    [40, 5, DESKTOP],
    [10_000, 1, DESKTOP],
    [10_000, 400, DESKTOP],
    [10_000, 800, DESKTOP],
  ])("shows %i cells in %i groups without scrolling", (count, groups, screen) => {
    const { cells, radius } = arrange(members(count, groups), screen);
    expect(new Set(cells.map(({ id }) => id)).size).toBe(count);
    const isOutside = ({ x, y }: Cell): boolean =>
      x < radius || y < radius || x + radius > screen.width || y + radius > screen.height;
    expect(cells.filter(isOutside).length).toBe(0);
  });

  it("has titles whenever they fit", () => {
    expect([13, 800].map((groups) => arrange(members(10_000, groups), DESKTOP).titlePx > 0)).toEqual([
      true,
      false,
    ]);
  });

  it("becomes higher than the screen before the cells become too small", () => {
    const comb = arrange(members(10_000, 4), PHONE);
    expect(comb.radius).toBe(3.5);
    expect(comb.height).toBeGreaterThan(PHONE.height);
    expect(Math.max(...comb.cells.map(({ x }) => x))).toBeLessThan(PHONE.width);
  });

  it("moves no cell when others come, go or change their group", () => {
    const all = members(300, 9);
    const before = arrange(all, DESKTOP);
    const staying = all.slice(3);
    const crowd = members(15, 1, "crowd").map((one) => ({ ...one, group: "n-group-4" }));
    const moved = { id: "n2", label: "n2", group: "n-group-0" };
    const after = update(before, [...members(4, 1, "new"), moved, ...crowd, ...staying], DESKTOP);
    expect(after.cells.length).toBe(317);
    for (const { id } of staying) expect(placesOf(after)[id]).toBe(placesOf(before)[id]);
    expect(placesOf(after)["n2"]).toBe(placesOf(before)["n0"]);
    expect(overlaps(after)).toBe(false);
  });

  it("returns the same comb if only values have changed", () => {
    const before = arrange(members(30, 3), DESKTOP);
    expect(update(before, members(30, 3), DESKTOP)).toBe(before);
  });

  it("places everything again after most cells have gone", () => {
    const after = update(arrange(members(900, 3), DESKTOP), members(30, 3), DESKTOP);
    expect(after).toEqual(arrange(members(30, 3), DESKTOP));
  });
});

describe("navigation", () => {
  const comb = arrange(members(60, 2), DESKTOP);
  const after = (id: string, ...keys: string[]): string | undefined =>
    keys.reduce<Cell | undefined>((cell, key) => cell && cellAfterKey(comb, cell, key), cellOf(comb, id))?.id;

  it("finds the cell below the pointer, and none in the margin", () => {
    const { x, y } = cellOf(comb, "n8");
    expect(cellAt(comb, { x: x + 0.8 * comb.radius, y })?.id).toBe("n8");
    expect(cellAt(comb, { x: 0, y: 0 })).toBeUndefined();
  });

  it("moves by cells, rows and groups, and stops at the edge", () => {
    expect([after("n0", "ArrowRight"), after("n0", "ArrowLeft"), after("n0", "ArrowUp")]).toEqual([
      "n2",
      "n0",
      "n0",
    ]);
    expect(cellOf(comb, after("n4", "ArrowDown") ?? "").y - cellOf(comb, "n4").y).toBeCloseTo(
      1.5 * comb.radius,
    );
    expect(after("n4", "ArrowDown", "ArrowUp")).toBe("n4");
    expect([after("n4", "PageDown"), after("n9", "PageUp"), after("n4", "End")]).toEqual(["n1", "n0", "n59"]);
    expect(after("n4", "x")).toBeUndefined();
  });
});

describe("scale", () => {
  const MIB = 2 ** 20;

  it.each([
    ["percent", [0, 0.1, 0.2, 0.4, 45], [0.3, 1, 3, 10, 30]],
    ["percent", [20, 35, 58], [10, 20, 30, 40, 50]],
    ["filesize", [MIB, 2 * MIB, 300 * MIB], [1, 4, 16, 64, 256].map((count) => count * MIB)],
    ["filesize", [400 * MIB, 550 * MIB], [128, 256, 384, 512, 640].map((count) => count * MIB)],
    ["rate", [0, 0], [16, 64, 256, 1024, 4096]],
  ])("has round limits for %s %j", (format, values, limits) => {
    scaleOf(values, format, null).limits.forEach((limit, i) => expect(limit).toBeCloseTo(limits[i] ?? NaN));
  });

  it("keeps the meaning of the colours until a value is far too large", () => {
    const scale = scaleOf([20, 35, 58], "percent", null);
    expect([0, 10, 49, 80].map((value) => stepOf(scale, value))).toEqual([0, 1, 4, 5]);
    expect(scaleOf([1, 2], "percent", scale)).toBe(scale);
    expect(scaleOf([70, 80], "percent", scale)).toBe(scale);
    expect(scaleOf([70, 100], "percent", scale).limits.at(-1)).toBe(100);
  });
});
