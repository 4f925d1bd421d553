import { describe, expect, test } from "vitest";
import css from "../src/app/app.css?raw";
import { HIGH_CONTRAST_PALETTES, PALETTES, type ThemeName } from "../src/map/appearance/palette";
import { contrast, distance, VISIONS } from "./colour-science";

/** Four times the difference that is just noticeable. */
const DISTANCE_MIN = 8;

const NORMAL = { palettes: PALETTES, rules: [":root"], textMin: 4.5, shapeMin: 3 };
const HIGH = {
  palettes: HIGH_CONTRAST_PALETTES,
  rules: [":root", ':root[data-contrast="high"]'],
  textMin: 7,
  shapeMin: 4.5,
};

const THEMES = [
  { title: "light", name: "light", ...NORMAL },
  { title: "dark", name: "dark", ...NORMAL },
  { title: "light, high contrast", name: "light", ...HIGH },
  { title: "dark, high contrast", name: "dark", ...HIGH },
] as const;

test("the simulation confuses the colours that colour-blind people confuse", () => {
  const [red, green] = ["#c4261d", "#3f7d1f"];
  expect(distance(red, green, VISIONS.normal)).toBeGreaterThan(20);
  expect(distance(red, green, VISIONS.deuteranopia)).toBeLessThan(DISTANCE_MIN / 2);
  expect(distance("#000000", "#ffffff", VISIONS.tritanopia)).toBeCloseTo(100, 1);
});

describe.each(THEMES)("$title", ({ name, palettes, rules, textMin, shapeMin }) => {
  const palette = palettes[name];
  const tokens = tokensOf(rules, name);
  const page = (...names: string[]): string[] => names.map((token) => tokens.get(token) ?? `no --${token}`);

  test("texts and shapes of the map have enough contrast", () => {
    const { text, muted, accent, danger, warn, neutral, found, added, weights } = palette;
    expectContrast(
      [text, muted, accent, danger, warn],
      [palette.background, palette.area, palette.surface],
      textMin,
    );
    expectContrast([neutral, found, added], [palette.background, palette.area], shapeMin);
    expectContrast(weights, [palette.background], shapeMin);
  });

  test("texts of the page have enough contrast", () => {
    const backgrounds = page("bg", "surface", "surface-2", "hover", "pane");
    expectContrast(page("text", "muted", "accent", "ok", "warn", "danger", "past"), backgrounds, textMin);
    for (const token of ["accent", "warn", "danger", "past"])
      expectContrast(page(token, "text", "muted"), page(`${token}-soft`), textMin);
    expectContrast(page("text"), page("chosen", "mark"), textMin);
  });

  test("the page and the map have the same colours for states", () => {
    expect(page("ok", "warn", "danger")).toEqual([palette.added, palette.warn, palette.danger]);
  });

  test.each(Object.entries(VISIONS))("nodes and states differ with %s vision", (_, vision) => {
    const nodes = [palette.neutral, palette.warn, palette.danger];
    const states = [palette.added, palette.warn, palette.danger];
    for (const colours of [nodes, states])
      for (const [i, a] of colours.entries())
        for (const b of colours.slice(0, i))
          expect(distance(a, b, vision), `${a} and ${b}`).toBeGreaterThanOrEqual(DISTANCE_MIN);
  });
});

test.each(["light", "dark"] as const)("with high contrast, the lines of the %s page are visible", (name) => {
  const tokens = tokensOf(HIGH.rules, name);
  const page = (...names: string[]): string[] => names.map((token) => tokens.get(token) ?? "");
  expectContrast(page("line", "line-strong", "chosen-line"), page("bg", "surface", "surface-2"), 3);
});

function expectContrast(colours: readonly string[], backgrounds: readonly string[], least: number): void {
  for (const colour of colours)
    for (const background of backgrounds)
      expect(contrast(colour, background), `${colour} on ${background}`).toBeGreaterThanOrEqual(least);
}

/** The colour variables that these rules of `app.css` set. Later rules win. */
function tokensOf(selectors: readonly string[], theme: ThemeName): Map<string, string> {
  const rules = selectors.map((selector) => css.split(`\n${selector} {`)[1]?.split("}")[0]).join("");
  const found = [...rules.matchAll(/--([\w-]+): light-dark\((#\w+), (#\w+)\)/g)];
  return new Map(
    found.map(([, name = "", light = "", dark = ""]) => [name, theme === "light" ? light : dark]),
  );
}
