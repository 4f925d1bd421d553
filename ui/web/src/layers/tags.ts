/** Draws the tags of groups at their nodes, or at their boxes if the nodes are small. A tag has a letter, so that nobody depends on its colour. */
import type { Bounds, Point } from "../layout/geometry";
import type { SceneArea, SceneNode } from "../scene/elements";
import type { Frame } from "../scene/frame";
import type { Palette } from "../scene/palette";
import { labelFont, TEXT_PX_MIN, textWidth } from "../scene/text";
import type { ShownGroup, ShownGroups } from "./groups";

/** Maximum number of tags at one node or box. If it has more groups, the last tag counts the others. */
const TAGS_MAX = 3;

/** Maximum number of nodes or boxes with tags. More texts would be too slow. */
const TAGGED_MAX = 300;

/** Minimum radius of nodes with tags, in pixels. The tags of smaller nodes would cover their neighbours. */
const TAGGED_RADIUS_MIN = 13;

const HEIGHT_PX = 13;
const GAP_PX = 2;
const FONT = labelFont(TEXT_PX_MIN);

export interface Tag {
  text: string;
  colour: string;
  /** The tag of a container that only reads has a border instead of a background. */
  isHollow: boolean;
}

export function colourOf({ index }: ShownGroup, { tags, neutral }: Palette): string {
  return tags[index % tags.length] ?? neutral;
}

/** Whether nodes are so small that their boxes get the tags instead. */
export function areTagsOnBoxes({ radius }: Frame): boolean {
  return radius < TAGGED_RADIUS_MIN;
}

/** Returns the parts of the screen that the tags of nodes cover. */
export function drawNodeTags(
  frame: Frame,
  { byNode }: ShownGroups,
  chosen: ShownGroup | undefined,
): Bounds[] {
  const { ctx, radius, palette, scene } = frame;
  const { hover, selected, keyboard } = scene.focus;
  const hasRoom = ({ id, area }: SceneNode): boolean =>
    !areTagsOnBoxes(frame) || [hover, selected, keyboard].includes(id) || (!area && !frame.isSparse);
  const tagged = [...frame.cards, ...frame.labels].filter((item) => byNode.has(item.id) && hasRoom(item));
  const covered = tagged.slice(0, TAGGED_MAX).flatMap((item) => {
    const tags = tagsOf(byNode.get(item.id) ?? [], chosen, palette, item.id);
    const { x, y } = frame.onScreen(item);
    ctx.globalAlpha = item.shade * item.presence;
    const ofCard = { x: x - item.halfWidth * frame.zoom + 6, y: y - radius - 4 };
    return drawRow(frame, tags, item.isCard ? ofCard : { x: x + 0.6 * radius + 1, y: y - 0.55 * radius - 3 });
  });
  ctx.globalAlpha = 1;
  return covered;
}

/** The groups with a node in each box. */
export function groupsOfBoxes({ scene }: Frame, { all }: ShownGroups): Map<SceneArea, ShownGroup[]> {
  const found = new Map<SceneArea, ShownGroup[]>();
  for (const group of all) {
    for (const area of new Set([...group.nodes.keys()].map((id) => scene.items.get(id)?.area))) {
      if (area && !found.get(area)?.push(group)) found.set(area, [group]);
    }
  }
  return found;
}

/** Draws tags on the upper border of each box that has room for them. */
export function drawBoxTags(
  frame: Frame,
  byBox: ReadonlyMap<SceneArea, ShownGroup[]>,
  chosen: ShownGroup | undefined,
): void {
  if (frame.areas.length > TAGGED_MAX) return;
  for (const area of frame.areas) {
    const { left, right, top } = area.bounds;
    if ((right - left) * frame.zoom < TAGS_MAX * HEIGHT_PX) continue;
    const { x, y } = frame.onScreen({ x: right, y: top });
    const tags = tagsOf(byBox.get(area) ?? [], chosen, frame.palette);
    const width = tags.reduce((sum, tag) => sum + widthOf(frame, tag) + GAP_PX, 0);
    drawRow(frame, tags, { x: x - width, y: y - 5 });
  }
}

/** While a group is chosen, the map has only its tags. */
export function tagsOf(
  groups: readonly ShownGroup[],
  chosen: ShownGroup | undefined,
  palette: Palette,
  nodeId = "",
): Tag[] {
  const all = chosen ? groups.filter((group) => group === chosen) : groups;
  const tags = all.slice(0, all.length > TAGS_MAX ? TAGS_MAX - 1 : TAGS_MAX).map((group) => {
    const isHollow = group.nodes.get(nodeId)?.isReadOnly ?? false;
    return { text: group.tag, colour: colourOf(group, palette), isHollow };
  });
  const more = all.length - tags.length;
  return more > 0 ? [...tags, { text: `+${more}`, colour: palette.muted, isHollow: false }] : tags;
}

/** Draws tags from left to right. */
function drawRow(frame: Frame, tags: readonly Tag[], { x, y }: Point): Bounds[] {
  const { ctx, palette } = frame;
  const [top, bottom] = [y - HEIGHT_PX / 2, y + HEIGHT_PX / 2];
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  ctx.lineWidth = 1;
  let left = x;
  return tags.map((tag) => {
    const { text, colour, isHollow } = tag;
    const width = widthOf(frame, tag);
    ctx.beginPath();
    ctx.roundRect(left, top, width, HEIGHT_PX, 3);
    ctx.fillStyle = isHollow ? palette.surface : colour;
    ctx.strokeStyle = colour;
    ctx.fill();
    ctx.stroke();
    ctx.font = FONT;
    ctx.fillStyle = isHollow ? colour : palette.surface;
    ctx.fillText(text, left + width / 2, y + 0.5);
    const covered = { left, right: left + width, top, bottom };
    left += width + GAP_PX;
    return covered;
  });
}

function widthOf({ ctx }: Frame, { text }: Tag): number {
  return Math.max(HEIGHT_PX, textWidth(ctx, FONT, text) + 5);
}
