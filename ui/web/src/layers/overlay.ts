/** Draws a layer over the map. It moves no node. `selection.ts` decides which lines it has. */
import type { Bounds } from "../layout/geometry";
import type { SceneArea, SceneNode } from "../scene/elements";
import type { Emphasis, Focus } from "../scene/focus";
import type { Frame, Overlay } from "../scene/frame";
import { drawCurves } from "../scene/lines";
import { fitText, labelFont, TEXT_PX_MIN } from "../scene/text";
import { shortName, type ShownGroup, type ShownGroups } from "./groups";
import { legendOf } from "./legend";
import { VOLUME_HALF, type End, type Places } from "./places";
import { attentionOf, emphasise, groupsWithLines, pairsOf } from "./selection";
import { areTagsOnBoxes, colourOf, drawBoxTags, drawNodeTags, groupsOfBoxes } from "./tags";

/** Maximum numbers of lines and of volumes in one frame. Those of the nodes in focus come first. */
const LINES_MAX = 400;
const VOLUMES_MAX = 40;

/** If a frame has more lines, they are straight. */
const BENT_MAX = 60;

/** If nodes are small and the screen shows more than this, only the chosen group and the nodes in focus have lines. */
const SMALL_NODES_MAX = 40;

/** Opacity of the lines outside the focus. */
const PALE_ALPHA = 0.2;

/** Minimum zoom for the names of volumes. */
const NAME_ZOOM = 0.6;

type LineKind = "may-talk" | "namespace" | "writes" | "reads";

const PENS = {
  "may-talk": { width: 1.3, dashes: [5, 4], arrows: "none" },
  namespace: { width: 4.5, dashes: [], arrows: "none" },
  writes: { width: 2.2, dashes: [], arrows: "filled" },
  reads: { width: 1.6, dashes: [2, 3], arrows: "open" },
} as const satisfies Record<LineKind, unknown>;

interface Line {
  kind: LineKind;
  group: ShownGroup;
  from: End;
  to: End;
  isPale: boolean;
}

interface Volume {
  group: ShownGroup;
  at: End;
  members: SceneNode[];
  isPale: boolean;
}

export class GroupOverlay implements Overlay {
  /** The volumes of the current frame. */
  private volumes: Volume[] = [];
  private boxes: { areas: readonly SceneArea[]; groups: Map<SceneArea, ShownGroup[]> } | undefined;

  constructor(
    private readonly groups: ShownGroups,
    private readonly places: Places,
    private readonly chosen: ShownGroup | undefined,
  ) {}

  emphasise(emphasis: Emphasis, focus: Focus): Emphasis {
    return emphasise(emphasis, focus, this.groups, this.chosen);
  }

  legend(): string[][] {
    return legendOf(this.groups.all);
  }

  drawEdges(frame: Frame): void {
    const { scene } = frame;
    this.places.follow(scene);
    const attention = attentionOf(scene.focus, this.chosen);
    const nearby = hasRoomForLines(frame) ? frame.nodes.map(({ id }) => id) : [];
    const groups = groupsWithLines(this.groups, attention, nearby);
    const isPale = (ids: readonly string[]): boolean =>
      attention.nodes.length > 0 && !this.chosen
        ? scene.emphasis.nodes.size > 0 && !ids.some((id) => attention.nodes.includes(id))
        : scene.emphasis.nodes.size > 0 && !ids.every((id) => scene.emphasis.nodes.has(id));

    const pairs = pairsOf(groups, attention).flatMap(({ group, from, to }): Line[] => {
      const [a, b] = present(frame, [from, to]);
      const kind = group.kind === "namespace" ? "namespace" : "may-talk";
      return a && b ? [{ kind, group, from: a, to: b, isPale: isPale([from, to]) }] : [];
    });
    const volumes = groups.filter(({ kind }) => kind === "volume").slice(0, VOLUMES_MAX);
    this.volumes = volumes.flatMap((group) => {
      const ids = [...group.nodes.keys()];
      const members = present(frame, ids);
      if (members.length === 0) return [];
      return [{ group, members, at: this.places.volume(scene, group, members), isPale: isPale(ids) }];
    });
    const lines = [...pairs, ...this.volumes.flatMap(linesOfVolume)].slice(0, LINES_MAX);
    for (const line of lines)
      drawLine(frame, line, this.places.curve(scene, line.from, line.to, lines.length <= BENT_MAX));
  }

  drawNodes(frame: Frame): Bounds[] {
    if (areTagsOnBoxes(frame)) {
      const { areas } = frame.scene;
      if (this.boxes?.areas !== areas) this.boxes = { areas, groups: groupsOfBoxes(frame, this.groups) };
      drawBoxTags(frame, this.boxes.groups, this.chosen);
    }
    const names = this.volumes.map((volume) => drawVolume(frame, volume));
    const tags = drawNodeTags(frame, this.groups, this.chosen);
    // On a small map, the names of nodes matter more than the tags that they touch.
    return frame.isSparse ? [] : [...names, ...tags];
  }
}

function hasRoomForLines({ detail, isSparse, nodes }: Frame): boolean {
  return detail === "shapes" && (!isSparse || nodes.length <= SMALL_NODES_MAX);
}

function present({ scene }: Frame, ids: readonly string[]): SceneNode[] {
  return ids.flatMap((id) => scene.items.get(id) ?? []).filter(({ gone }) => !gone);
}

/** The arrows show where the data goes: from a writer to the volume, and from the volume to a reader. */
function linesOfVolume({ group, at, members, isPale }: Volume): Line[] {
  return members.map((member) =>
    group.nodes.get(member.id)?.isReadOnly
      ? { kind: "reads", group, from: at, to: member, isPale }
      : { kind: "writes", group, from: member, to: at, isPale },
  );
}

function drawLine(frame: Frame, { kind, group, isPale }: Line, curve: Float64Array): void {
  const { width, dashes, arrows } = PENS[kind];
  const alpha = isPale ? PALE_ALPHA : 1;
  const pen = { colour: colourOf(group, frame.palette), alpha, width, dashes: [...dashes], arrows };
  drawCurves(frame, [{ curve }], pen);
  // A gap along the middle makes a double line.
  if (kind === "namespace")
    drawCurves(frame, [{ curve }], { ...pen, colour: frame.palette.area, alpha: 1, width: 2 });
}

/** The name of a volume in a border. On a small map, there is only room for its tag. */
function drawVolume({ ctx, palette, zoom, onScreen }: Frame, { group, at, isPale }: Volume): Bounds {
  const { x, y } = onScreen(at);
  const [halfWidth, halfHeight] = [
    Math.max(11, VOLUME_HALF.width * zoom),
    Math.max(7, VOLUME_HALF.height * zoom),
  ];
  const font = labelFont(Math.min(13, Math.max(TEXT_PX_MIN, 11.5 * zoom)));
  ctx.beginPath();
  ctx.roundRect(x - halfWidth, y - halfHeight, 2 * halfWidth, 2 * halfHeight, 4);
  ctx.fillStyle = palette.surface;
  ctx.fill();
  ctx.globalAlpha = isPale ? PALE_ALPHA : 1;
  ctx.strokeStyle = ctx.fillStyle = colourOf(group, palette);
  ctx.lineWidth = 1.5;
  ctx.stroke();
  const text = zoom < NAME_ZOOM ? group.tag : fitText(ctx, font, shortName(group.name), 2 * halfWidth - 8);
  ctx.font = font;
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  ctx.fillText(text, x, y + 0.5);
  ctx.globalAlpha = 1;
  return { left: x - halfWidth, right: x + halfWidth, top: y - halfHeight, bottom: y + halfHeight };
}
