/**
 * Places hexagonal cells in one block for each group. The cells are as large as the screen allows.
 *
 * A cell keeps its place. A removed cell leaves a gap, which the next new cell of its group fills. If a block is full, the group
 * continues in a new block at the end. Only after many changes everything is placed again.
 */
import type { Point } from "../layout/geometry";

export interface Member {
  id: string;
  label: string;
  /** Empty for the members without a group. */
  group: string;
}

export interface Size {
  width: number;
  height: number;
}

/** All lengths are in pixels. */
export interface Block extends Size {
  group: string;
  left: number;
  top: number;
  columns: number;
  /** The id in each place, row by row. `null` if the place is free. */
  places: (string | null)[];
}

/** `x` and `y` are its centre. */
export interface Cell extends Point {
  id: string;
  block: Block;
}

/** A corner of a cell points up. `radius` is the distance from the centre to a corner, including half of the gap. */
interface Style {
  radius: number;
  /** 0 if blocks have no titles. */
  titlePx: number;
}

export interface Comb extends Style, Size {
  members: readonly Member[];
  blocks: Block[];
  /** Block by block, row by row. */
  cells: Cell[];
  /** Number of cells that were removed or put into further blocks, minus the filled gaps. */
  disorder: number;
}

const RADIUS_MAX = 60;
/**
 * Minimum radius of a cell in pixels. If cells of this size do not fit on the screen, the groups lose their titles. If they still
 * do not fit, the view scrolls.
 */
const RADIUS_MIN = 3.5;
const TITLE_PX = 18;
const TITLE_WIDTH_MIN = 64;
export const MARGIN_PX = 16;

/** Everything is placed again if the disorder exceeds both this number and this share of the cells. */
const DISORDER_MIN = 20;
const DISORDER_SHARE = 0.3;

const columnPx = (radius: number): number => Math.sqrt(3) * radius;
const rowPx = (radius: number): number => 1.5 * radius;
const gapPx = ({ radius, titlePx }: Style): number => Math.min(28, radius * (titlePx > 0 ? 1.2 : 0.8));

const collator = new Intl.Collator("en", { numeric: true });

/** Places all members anew. Large groups are first, and the cells of a group are sorted by name. */
export function arrange(members: readonly Member[], screen: Size): Comb {
  const groups = [...groupsOf([...members].sort((a, b) => collator.compare(a.label, b.label)))].sort(
    ([a, one], [b, other]) =>
      Number(a === "") - Number(b === "") || other.length - one.length || collator.compare(a, b),
  );
  const blocksFor = (style: Style): Block[] => {
    const blocks: Block[] = [];
    for (const [group, ids] of groups) append(blocks, group, ids, style, screen);
    return blocks;
  };
  const fits = (style: Style): boolean => heightOf(blocksFor(style)) <= screen.height;
  const hasTitles = groups.some(([group]) => group !== "");
  const titled = hasTitles ? largest(TITLE_PX, fits) : null;
  const style = titled ?? largest(0, fits) ?? { radius: RADIUS_MIN, titlePx: 0 };
  return { ...placed(blocksFor(style), style, screen), members, disorder: 0 };
}

/** Adds and removes cells, and moves no others. Returns `before` if nothing has changed. */
export function update(before: Comb, members: readonly Member[], screen: Size): Comb {
  // Most updates change only metrics.
  const isSame = ({ id, group }: Member, i: number): boolean =>
    id === members[i]?.id && group === members[i].group;
  if (before.members.length === members.length && before.members.every(isSame)) return before;

  const groupOf = new Map(members.map(({ id, group }) => [id, group]));
  const stays = (id: string | null, block: Block): boolean => id !== null && groupOf.get(id) === block.group;
  const kept = new Set(before.cells.filter(({ id, block }) => stays(id, block)).map(({ id }) => id));
  const added = groupsOf(members.filter(({ id }) => !kept.has(id)));
  const blocks = before.blocks.map((block) => {
    const places = block.places.map((id) =>
      stays(id, block) ? id : (added.get(block.group)?.pop() ?? null),
    );
    return { ...block, places };
  });
  const homeless = [...added].filter(([, ids]) => ids.length > 0);
  for (const [group, ids] of homeless) append(blocks, group, ids, before, screen);

  const appended = homeless.reduce((sum, [, ids]) => sum + ids.length, 0);
  const disorder = Math.max(0, before.disorder + before.cells.length - members.length + 2 * appended);
  const isUntidy = disorder > Math.max(DISORDER_MIN, DISORDER_SHARE * members.length);
  return isUntidy || kept.size === 0
    ? arrange(members, screen)
    : { ...placed(blocks, before, screen), members, disorder };
}

function groupsOf(members: readonly Member[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const { id, group } of members) {
    const ids = groups.get(group) ?? [];
    ids.push(id);
    groups.set(group, ids);
  }
  return groups;
}

/** The style with the largest cells that fit. `null` if none fits. */
function largest(titlePx: number, fits: (style: Style) => boolean): Style | null {
  for (let radius = RADIUS_MAX; radius >= RADIUS_MIN; radius *= 0.95)
    if (fits({ radius, titlePx })) return { radius, titlePx };
  return null;
}

/** Adds a block to the right of the last one, or below all others. */
function append(blocks: Block[], group: string, ids: readonly string[], style: Style, screen: Size): void {
  const { radius, titlePx } = style;
  const columns = columnsFor(ids.length, radius, screen);
  const rows = Math.ceil(ids.length / columns);
  const width = Math.max((columns + (rows > 1 ? 0.5 : 0)) * columnPx(radius), titlePx && TITLE_WIDTH_MIN);
  const height = titlePx + rows * rowPx(radius) + radius / 2;
  const last = blocks.at(-1);
  const beside = last ? last.left + last.width + gapPx(style) : MARGIN_PX;
  const isBeside = !last || beside + width <= screen.width - MARGIN_PX;
  const top = isBeside ? (last?.top ?? MARGIN_PX / 2) : bottomOf(blocks) + gapPx(style) / 2;
  const places = Array.from({ length: columns * rows }, (_, i) => ids[i] ?? null);
  blocks.push({ group, left: isBeside ? beside : MARGIN_PX, top, width, height, columns, places });
}

/** A block has about the shape of the screen, so that a single one can fill it. Its last row has free places, if the screen is wide enough. */
function columnsFor(count: number, radius: number, { width, height }: Size): number {
  const aspect = Math.max(1, width / Math.max(1, height));
  const rows = Math.max(1, Math.floor(Math.sqrt((count * columnPx(radius)) / (aspect * rowPx(radius)))));
  const most = Math.floor((width - 2 * MARGIN_PX) / columnPx(radius) - 0.5);
  return Math.max(1, Math.min(most, Math.floor(count / rows) + 1));
}

/** The lowest edge of the last line of blocks. */
function bottomOf(blocks: readonly Block[]): number {
  const top = blocks.at(-1)?.top ?? 0;
  let bottom = top;
  for (let i = blocks.length - 1; blocks[i]?.top === top; i--)
    bottom = Math.max(bottom, top + (blocks[i]?.height ?? 0));
  return bottom;
}

function heightOf(blocks: readonly Block[]): number {
  return bottomOf(blocks) + MARGIN_PX / 2;
}

function placed(
  blocks: Block[],
  { radius, titlePx }: Style,
  { width }: Size,
): Omit<Comb, "members" | "disorder"> {
  const cells: Cell[] = [];
  for (const block of blocks) {
    block.places.forEach((id, i) => {
      const row = Math.floor(i / block.columns);
      const x = block.left + ((i % block.columns) + 0.5 + (row % 2) / 2) * columnPx(radius);
      if (id !== null) cells.push({ id, block, x, y: block.top + titlePx + radius + row * rowPx(radius) });
    });
  }
  return { radius, titlePx, width, height: heightOf(blocks), blocks, cells };
}
