/**
 * Colours of the map. The colours of the rest of the page are in `app.css`. Change them together. `tests/colours.test.ts` checks
 * their contrast, and that colour-blind people can tell them apart.
 */

export type ThemeName = "light" | "dark";

export interface Palette {
  background: string;
  /** Inside and border of a box. */
  area: string;
  areaLine: string;
  /** Inside of a node, before it is tinted. */
  surface: string;
  text: string;
  muted: string;
  edge: string;
  /**
   * Edge colours by weight. The first one is the same as `edge`. The contrast increases with the weight, so that
   * colour-blind people can distinguish the weights.
   */
  weights: readonly string[];
  /** Selection, focus and highlighted edges. */
  accent: string;
  /** Ring around nodes that match the search. */
  found: string;
  /** Nodes in trouble, and what is gone or missing. Nothing else on the map is red. */
  danger: string;
  /** Nodes with a warning, and marks of changed nodes and edges. */
  warn: string;
  /** Marks of new nodes and edges. */
  added: string;
  /** Nodes without trouble or warning. */
  neutral: string;
  /** Opacity of red or amber inside a node. */
  tint: number;
}

export const PALETTES: Readonly<Record<ThemeName, Palette>> = {
  light: {
    background: "#f7f8fa",
    area: "#eef1f6",
    areaLine: "#d3d9e4",
    surface: "#ffffff",
    text: "#1b2030",
    muted: "#5b6478",
    edge: "#8a8fa3",
    weights: ["#8a8fa3", "#7a8094", "#676d82", "#535a70", "#3f465c"],
    accent: "#3d50df",
    found: "#a21caf",
    danger: "#9c1010",
    warn: "#a45410",
    added: "#087b52",
    neutral: "#737b8f",
    tint: 0.1,
  },
  dark: {
    background: "#0d1119",
    area: "#121826",
    areaLine: "#2a3346",
    surface: "#151b27",
    text: "#e6e9f0",
    muted: "#9aa4b8",
    edge: "#6b7489",
    weights: ["#6b7489", "#7d869c", "#929bb1", "#a9b2c7", "#c1cadd"],
    accent: "#8ea2ff",
    found: "#f0abfc",
    danger: "#ff896f",
    warn: "#fbb753",
    added: "#3dc196",
    neutral: "#8a94a9",
    tint: 0.18,
  },
};

export const HIGH_CONTRAST_PALETTES: Readonly<Record<ThemeName, Palette>> = {
  light: {
    background: "#ffffff",
    area: "#f6f7fa",
    areaLine: "#535a70",
    surface: "#ffffff",
    text: "#000000",
    muted: "#2a3346",
    edge: "#3f465c",
    weights: ["#3f465c", "#2a3346", "#1b2030", "#0d1119", "#000000"],
    accent: "#2721c3",
    found: "#731393",
    danger: "#9c1917",
    warn: "#551f00",
    added: "#015a3b",
    neutral: "#535a70",
    tint: 0.1,
  },
  dark: {
    background: "#000000",
    area: "#080b12",
    areaLine: "#929bb1",
    surface: "#000000",
    text: "#ffffff",
    muted: "#d3d9e4",
    edge: "#a9b2c7",
    weights: ["#a9b2c7", "#c1cadd", "#d3d9e4", "#e6e9f0", "#ffffff"],
    accent: "#b3c0ff",
    found: "#f0abfc",
    danger: "#f08f8a",
    warn: "#fccd65",
    added: "#6ce6ad",
    neutral: "#a9b2c7",
    tint: 0.18,
  },
};
