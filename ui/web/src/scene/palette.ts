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
  /** Marks of new and of changed nodes and edges. */
  added: string;
  changed: string;
  /** Nodes that are not part of the topology, for example the Internet. */
  neutral: string;
  /**
   * Colours of node groups. None of them is red or amber, because these mean trouble. Each has a contrast of at least 3:1 on the
   * background.
   */
  groups: readonly string[];
  /** Opacity of the group's colour inside a node. */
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
    added: "#087b52",
    changed: "#a45410",
    neutral: "#737b8f",
    groups: ["#3e40da", "#217e8b", "#882ca9", "#5f7802", "#0e86e2", "#535473"],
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
    added: "#3dc196",
    changed: "#fbb753",
    neutral: "#8a94a9",
    groups: ["#a5b4ff", "#2dc7b7", "#b388ff", "#8ae592", "#509ac7", "#c9cdec"],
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
    added: "#015a3b",
    changed: "#551f00",
    neutral: "#535a70",
    groups: ["#2721c3", "#126877", "#731393", "#5d7b13", "#1470c9", "#323d5b"],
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
    added: "#6ce6ad",
    changed: "#fccd65",
    neutral: "#a9b2c7",
    groups: ["#8193fb", "#06e1cf", "#bc86c5", "#9fdc82", "#73b8fd", "#e2ebfd"],
    tint: 0.18,
  },
};

/** Maximum number of ranks with a colour. When there are more, the assignment of colours starts again. */
const RANKS_MAX = 4096;

/**
 * Assigns a colour to each rank. Similar nodes have the same rank. The hash of the rank selects the colour. If another
 * colour has fewer ranks, the next colour with the fewest ranks is taken instead. A rank keeps its colour while the page is
 * open, unless there are more than {@link RANKS_MAX} ranks.
 */
export class GroupColours {
  private readonly indexes = new Map<string, number>();
  private readonly uses: number[];

  constructor(private readonly colours: number) {
    this.uses = Array<number>(colours).fill(0);
  }

  indexOf(rank: string): number {
    const known = this.indexes.get(rank);
    if (known !== undefined) return known;
    if (this.indexes.size >= RANKS_MAX) {
      this.indexes.clear();
      this.uses.fill(0);
    }
    const least = Math.min(...this.uses);
    let index = hash(rank) % this.colours;
    while ((this.uses[index] ?? 0) > least) index = (index + 1) % this.colours;
    this.uses[index] = (this.uses[index] ?? 0) + 1;
    this.indexes.set(rank, index);
    return index;
  }
}

/** FNV-1a, 32 bits. */
function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  return value >>> 0;
}
