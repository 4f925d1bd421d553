/** Places the parts of a host or container side by side, and their parts below them. */
import { sumOf, type Usage } from "./usage";

/** Minimum width of a box in pixels. People can hit it, and it has room for "+123". */
export const BOX_PX_MIN = 40;

/** Narrower boxes would consist only of their border and padding. */
const SLIVER_PX = 10;

export interface Box {
  /** Unique in its row, and the same after an update. */
  key: string;
  /** One part, or several that are too small for boxes of their own. */
  parts: Usage[];
  parent: Usage;
  /** 0 for the parts of the row, 1 for their parts. */
  level: number;
  /** In pixels. */
  left: number;
  width: number;
}

/**
 * The boxes of all parts below `parent`, in the order of the parts. `parent.value` fills `width`. If the parts add up to less, the
 * rest stays empty. If they add up to more, all become smaller by the same factor.
 */
export function boxesOf(parent: Usage, width: number, left = 0, level = 0): Box[] {
  const total = Math.max(parent.value ?? 0, sumOf(parent.parts));
  const widthOf = (parts: readonly Usage[]): number => (total > 0 ? (width * sumOf(parts)) / total : 0);
  const groups = joined(parent.parts, (part) => widthOf([part]) < BOX_PX_MIN);
  const widths = widened(groups.map(widthOf), width);
  let next = left;
  return groups.flatMap((parts, i) => {
    const only = parts.length === 1 ? parts[0] : undefined;
    const key = `${parent.id} ${only?.id ?? ""}`;
    const box = { key, parts, parent, level, left: next, width: widths[i] ?? 0 };
    next += box.width;
    if (box.width === 0) return [];
    return only ? [box, ...boxesOf(only, box.width, box.left, level + 1)] : [box];
  });
}

/** The large parts one by one, then the small ones together, then what is outside of containers. */
function joined(parts: readonly Usage[], isSmall: (part: Usage) => boolean): Usage[][] {
  const nodes = parts.filter(({ kind }) => kind !== "outside");
  const outside = parts.filter(({ kind, value }) => kind === "outside" && value !== 0);
  const large = nodes.filter((part) => !isSmall(part)).map((part) => [part]);
  return [...large, nodes.filter(isSmall), outside].filter((group) => group.length > 0);
}

/**
 * Gives small boxes the minimum width. The room comes from the empty rest, and then from the large boxes. A narrow parent would be
 * distorted by this, so its small boxes keep their width, or are left out.
 */
function widened(widths: readonly number[], room: number): number[] {
  if (room < 3 * BOX_PX_MIN) return widths.map((width) => (width < SLIVER_PX ? 0 : width));
  const large = widths.filter((width) => width >= BOX_PX_MIN);
  const free = room - BOX_PX_MIN * (widths.length - large.length);
  const factor = Math.min(1, free / large.reduce((sum, width) => sum + width, 0));
  return widths.map((width) => (width >= BOX_PX_MIN ? width * factor : BOX_PX_MIN));
}

/** The usage that fills the width. A host without containers always shows its processes. */
export function magnifiedOf(usage: Usage, onlyContainers: boolean): Usage {
  const hasContainers = usage.parts.some(({ kind }) => kind === "container");
  return onlyContainers && hasContainers ? withoutOutside(usage) : usage;
}

/** A host as if it had only its containers. */
export function withoutOutside(usage: Usage): Usage {
  const parts = usage.parts.filter(({ kind }) => kind !== "outside");
  if (parts.length === usage.parts.length) return usage;
  return { ...usage, parts, value: Math.min(usage.value ?? 0, sumOf(parts)) };
}
