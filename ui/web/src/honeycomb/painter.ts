/** Draws the cells on a canvas. After an update it draws only the cells that look different. */
import type { Point } from "../layout/geometry";
import type { Alert } from "../model/status";
import type { Palette } from "../scene/palette";
import { fitText, labelFont, minorFont, textWidth } from "../scene/text";
import type { Cell, Comb, Size } from "./comb";
import type { Look } from "./looks";

/** Smaller cells have no texts. */
export const TEXT_RADIUS_MIN = 24;

/** In smaller cells a warning sign would hardly be seen. So a cell in trouble shows only its trouble, and no value. */
const WARNING_RADIUS_MIN = 10;

const PALE_ALPHA = 0.16;

export interface Face {
  look: Look;
  alert: Alert;
  /** Whether a search finds other cells, but not this one. */
  isPale: boolean;
  /** Both are empty in small cells. */
  name: string;
  value: string;
}

/** If one of these changes, everything is drawn again. */
export interface Sheet extends Size {
  comb: Comb;
  palette: Palette;
  /** The point of the comb that is at the top left of the canvas. */
  scroll: Point;
  /** Device pixels per pixel. */
  ratio: number;
  titleOf: (group: string) => string;
}

/** The corners of a cell with the radius 1. */
export const CORNERS: readonly Point[] = [0, 1, 2, 3, 4, 5].map((i) => ({
  x: Math.sin((i * Math.PI) / 3),
  y: -Math.cos((i * Math.PI) / 3),
}));

const TRIANGLE: readonly Point[] = [
  { x: 0, y: -1 },
  { x: 0.95, y: 0.65 },
  { x: -0.95, y: 0.65 },
];

export class Painter {
  private sheet: Sheet | null = null;
  /** What the canvas shows, in the order of the cells. */
  private faces: Face[] = [];

  constructor(private readonly ctx: CanvasRenderingContext2D) {}

  /** `faceOf` is called for the visible cells. */
  paint(sheet: Sheet, faceOf: (cell: Cell) => Face | undefined): void {
    if (sheet !== this.sheet) this.begin(sheet);
    const { comb, scroll, height, palette } = sheet;
    comb.cells.forEach((cell, i) => {
      if (cell.y + comb.radius < scroll.y || cell.y - comb.radius > scroll.y + height) return;
      const [before, face] = [this.faces[i], faceOf(cell)];
      if (!face || (before && isSame(before, face))) return;
      if (before) this.fill(CORNERS, cell, comb.radius, palette.surface);
      this.drawCell(cell, face, sheet);
      this.faces[i] = face;
    });
  }

  private begin(sheet: Sheet): void {
    const { ctx } = this;
    const { width, height, ratio, scroll, palette } = sheet;
    this.sheet = sheet;
    this.faces = [];
    ctx.canvas.width = Math.round(width * ratio);
    ctx.canvas.height = Math.round(height * ratio);
    ctx.setTransform(ratio, 0, 0, ratio, -scroll.x * ratio, -scroll.y * ratio);
    ctx.fillStyle = palette.surface;
    ctx.fillRect(scroll.x, scroll.y, width + 1, height + 1);
    ctx.textBaseline = "middle";
    ctx.lineJoin = "round";
    if (sheet.comb.titlePx > 0) this.drawTitles(sheet);
    ctx.textAlign = "center";
  }

  private drawTitles({ comb, palette, titleOf }: Sheet): void {
    const size = comb.radius < 12 ? 11 : 12;
    this.ctx.textAlign = "left";
    for (const { group, left, top, width, places } of comb.blocks) {
      const count = places.filter((id) => id !== null).length;
      if (count === 0) continue;
      const y = top + comb.titlePx / 2;
      const used = this.write(titleOf(group), labelFont(size), palette.text, { x: left, y }, width) + 5;
      if (used + textWidth(this.ctx, minorFont(size), String(count)) <= width)
        this.write(String(count), minorFont(size), palette.muted, { x: left + used, y }, width);
    }
  }

  private drawCell(cell: Cell, face: Face, { comb, palette }: Sheet): void {
    const { ctx } = this;
    const radius = comb.radius - Math.min(2, 0.35 + comb.radius * 0.05);
    ctx.globalAlpha = face.isPale ? PALE_ALPHA : 1;
    if (face.alert && comb.radius < WARNING_RADIUS_MIN) {
      this.fill(CORNERS, cell, radius, palette[face.alert]);
      this.fill(TRIANGLE, cell, 0.55 * radius, palette.surface);
    } else {
      if (face.look.fill !== "") this.fill(CORNERS, cell, radius, face.look.fill);
      else this.outline(CORNERS, cell, radius - 0.6, palette.edge, 1);
      if (face.name !== "") this.drawTexts(cell, face, radius);
      if (face.alert && face.name === "") this.drawWarning(cell, 0.68 * radius, palette, face.alert);
      else if (face.alert)
        this.drawWarning({ x: cell.x, y: cell.y - 0.58 * radius }, 0.24 * radius, palette, face.alert);
    }
    ctx.globalAlpha = 1;
  }

  private drawTexts({ x, y }: Point, { name, value, look }: Face, radius: number): void {
    const size = Math.min(12, radius / 3.2);
    const width = 1.62 * radius;
    this.write(name, labelFont(size), look.ink, { x, y: value === "" ? y : y - 0.35 * size }, width);
    if (value !== "") this.write(value, minorFont(size), look.ink, { x, y: y + 0.95 * size }, 0.9 * width);
  }

  /** A triangle, so that trouble has a shape of its own. */
  private drawWarning(at: Point, radius: number, palette: Palette, colour: "warn" | "danger"): void {
    this.outline(TRIANGLE, at, radius, palette.surface, Math.min(3, radius / 2));
    this.fill(TRIANGLE, at, radius, palette[colour]);
    if (radius < 5) return;
    this.ctx.fillStyle = palette.surface;
    this.ctx.fillRect(at.x - 0.09 * radius, at.y - 0.45 * radius, 0.18 * radius, 0.55 * radius);
    this.ctx.fillRect(at.x - 0.09 * radius, at.y + 0.25 * radius, 0.18 * radius, 0.18 * radius);
  }

  /** Returns the width of the written text. */
  private write(text: string, font: string, colour: string, { x, y }: Point, width: number): number {
    const { ctx } = this;
    const fitted = fitText(ctx, font, text, width);
    const used = textWidth(ctx, font, fitted);
    ctx.font = font;
    ctx.fillStyle = colour;
    ctx.fillText(fitted, x, y);
    return used;
  }

  private fill(corners: readonly Point[], at: Point, radius: number, colour: string): void {
    this.trace(corners, at, radius);
    this.ctx.fillStyle = colour;
    this.ctx.fill();
  }

  private outline(corners: readonly Point[], at: Point, radius: number, colour: string, width: number): void {
    this.trace(corners, at, radius);
    this.ctx.strokeStyle = colour;
    this.ctx.lineWidth = width;
    this.ctx.stroke();
  }

  private trace(corners: readonly Point[], at: Point, radius: number): void {
    this.ctx.beginPath();
    for (const { x, y } of corners) this.ctx.lineTo(at.x + x * radius, at.y + y * radius);
    this.ctx.closePath();
  }
}

function isSame(a: Face, b: Face): boolean {
  return (
    a.look === b.look &&
    a.alert === b.alert &&
    a.isPale === b.isPale &&
    a.name === b.name &&
    a.value === b.value
  );
}
