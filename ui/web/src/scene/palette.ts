/** Colours of the map. The colours of the rest of the page are in `app.css`. Change them together. */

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
    danger: "#c4261d",
    added: "#1a7f4b",
    changed: "#b45f06",
    neutral: "#737b8f",
    groups: ["#3d50df", "#0a7f8f", "#8a2fb0", "#3f7d1f", "#0a78d1", "#52658a"],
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
    danger: "#ff8a80",
    added: "#4cc38a",
    changed: "#f5b454",
    neutral: "#8a94a9",
    groups: ["#8ea2ff", "#3ecfc0", "#c99bf5", "#8fcf7a", "#5fb8ff", "#a9b8d9"],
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
