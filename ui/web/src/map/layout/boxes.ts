/** The borders and titles of boxes, and the space that they need. `core/overview/box-names.ts` explains what a box is. */
import type { Bounds } from "./geometry";
import { titleOf } from "../../core/overview/box-names";

/** A bordered area on the map. Usually a box has one. It has more if there was no room for new nodes in the first one. */
export interface Area {
  box: string;
  bounds: Bounds;
}

/** Space between the border and the nodes, and additional space for the title. */
const PADDING = 14;
const TITLE_HEIGHT = 22;

/** Minimum distance between a border and other borders or nodes outside. Lines fit through it. */
export const AREA_GAP = 38;

/** The area inside a border that is needed for `content`. */
export function framed(content: Bounds): Bounds {
  return {
    left: content.left - PADDING,
    top: content.top - PADDING - TITLE_HEIGHT,
    right: content.right + PADDING,
    bottom: content.bottom + PADDING,
  };
}

/**
 * Width of a character of a title when the map is small. Titles do not shrink as much as the map. This is an estimate, because
 * the layout does not know the font.
 */
const TITLE_CHAR = 11;

/** Minimum width of a box with room for its title. */
export function titleWidth(box: string): number {
  return 2 * PADDING + TITLE_CHAR * Math.min(TITLE_CHARS_MAX, titleOf(box).length);
}

/** Longer titles are cut. */
const TITLE_CHARS_MAX = 14;

/** The part of a border's area that its title covers. */
export function titleBar({ box, bounds }: Area): Bounds {
  const width = PADDING + titleOf(box).length * TITLE_CHAR;
  return {
    left: bounds.left,
    top: bounds.top,
    right: Math.min(bounds.right, bounds.left + width),
    bottom: bounds.top + TITLE_HEIGHT,
  };
}
