/** Paints the whole map as an image. The window and the camera have no effect on it. */
import type { Point } from "../../map/layout/geometry";
import { toScreen } from "../../map/scene/camera";
import { buildDrawList, type DrawList } from "../../map/paint/draw-list";
import type { Canvas2D, ChangeLayer } from "../../map/paint/frame";
import { Sprites } from "../../map/paint/nodes";
import { paint } from "../../map/paint/paint";
import type { Palette } from "../../map/appearance/palette";
import type { Scene } from "../../map/scene/scene";
import { fitText, minorFont } from "../../map/appearance/text";
import { SvgCanvas, type Measure } from "./svg-canvas";

/** Space around the map, and below it for the caption, in pixels. */
const MARGIN = 40;
const CAPTION_HEIGHT = 24;
/** Height of a line of the legend, and a generous width of its letters, in pixels. */
const LINE_HEIGHT = 22;
const LETTER_WIDTH = 8;
/** A small map gets this width, so that its caption fits. */
const WIDTH_MIN = 560;

/** Pixels of a PNG per pixel of the map, so that it is sharp on dense screens. */
const PNG_RATIO = 2;
/** The largest canvas that all browsers create. Safari on phones has the smallest area. */
const PNG_PIXELS_MAX = 4096 * 4096;
const PNG_SIDE_MAX = 16_384;

export interface Size {
  width: number;
  height: number;
}

export interface Picture extends Size {
  scene: Scene;
  changeLayer: ChangeLayer | null;
  palette: Palette;
  /** One line that says what the picture shows. */
  caption: string;
  /** The lines above the caption. */
  legend: string[];
  /** The map position in the centre of the picture. */
  centre: Point;
}

/** `null` if the map has no nodes. `entries` are those of the legend. */
export function pictureOf(
  { scene, changeLayer }: Pick<Picture, "scene" | "changeLayer">,
  palette: Palette,
  caption: string,
  entries: readonly string[] = [],
): Picture | null {
  const bounds = scene.bounds();
  if (!bounds) return null;
  const { left, top, right, bottom } = bounds;
  const width = Math.max(WIDTH_MIN, Math.ceil(right - left) + 2 * MARGIN);
  const legend = wrap(entries, (width - MARGIN) / LETTER_WIDTH);
  const below = CAPTION_HEIGHT + legend.length * LINE_HEIGHT;
  return {
    scene,
    changeLayer,
    palette,
    caption,
    legend,
    width,
    height: Math.ceil(bottom - top) + 2 * MARGIN + below,
    centre: { x: (left + right) / 2, y: (top + bottom + below) / 2 },
  };
}

/** Joins entries to lines. Only a line with a single entry can have more than `lettersMax` letters. */
function wrap(entries: readonly string[], lettersMax: number): string[] {
  const lines: string[] = [];
  for (const entry of entries) {
    const longer = `${lines.at(-1) ?? ""} · ${entry}`;
    if (lines.length > 0 && longer.length <= lettersMax) lines[lines.length - 1] = longer;
    else lines.push(entry);
  }
  return lines;
}

export function toSvg(picture: Picture, measure: Measure = canvasMeasure()): string {
  const canvas = new SvgCanvas(picture, measure);
  paintPicture(picture, canvas, 1);
  return canvas.toSvg(picture.caption);
}

/** Pixels of the PNG per pixel of the map. It is less than 1 for huge maps. */
export function pngRatio({ width, height }: Size): number {
  return Math.min(
    PNG_RATIO,
    Math.sqrt(PNG_PIXELS_MAX / (width * height)),
    PNG_SIDE_MAX / Math.max(width, height),
  );
}

export function toPng(picture: Picture): Promise<Blob> {
  const ratio = pngRatio(picture);
  const ctx = newCanvas(Math.floor(picture.width * ratio), Math.floor(picture.height * ratio));
  paintPicture(picture, ctx, ratio);
  return ctx.canvas.convertToBlob({ type: "image/png" });
}

function paintPicture(
  { scene, changeLayer, palette, caption, legend, centre, width, height }: Picture,
  ctx: Canvas2D,
  ratio: number,
): void {
  const camera = { ...centre, zoom: 1 };
  const viewport = { width, height, covered: 0 };
  const onScreen = (point: Point): Point => toScreen(camera, viewport, point);
  const drawList = inFullDetail(buildDrawList(scene, camera, viewport));
  paint({ ...drawList, ctx, ratio, palette, scene, changeLayer, zoom: camera.zoom, onScreen }, new Sprites());

  const font = minorFont(14);
  const lines = [...legend, caption].map((line) => fitText(ctx, font, line, width - MARGIN));
  Object.assign(ctx, { font, fillStyle: palette.muted, textAlign: "left", textBaseline: "middle" });
  const top = height - CAPTION_HEIGHT - legend.length * LINE_HEIGHT;
  lines.forEach((line, i) => ctx.fillText(line, MARGIN / 2, top + i * LINE_HEIGHT));
}

/** The screen leaves out details of large maps, to be fast. A picture is painted only once, so it has them all. */
function inFullDetail(list: DrawList): DrawList {
  return {
    ...list,
    detail: "shapes",
    wideEdges: true,
    thickFrom: 0,
    arrows: true,
    labels: list.nodes,
    showsPorts: true,
    labelledEdges: [...new Set([...list.labelledEdges, ...list.edges.flatMap(({ edges }) => edges)])],
  };
}

function canvasMeasure(): Measure {
  const ctx = newCanvas(1, 1);
  return (font, text) => {
    ctx.font = font;
    return ctx.measureText(text);
  };
}

function newCanvas(width: number, height: number): OffscreenCanvasRenderingContext2D {
  const ctx = new OffscreenCanvas(width, height).getContext("2d");
  if (!ctx) throw new Error(`the browser cannot create an image of ${width} × ${height} pixels`);
  return ctx;
}
