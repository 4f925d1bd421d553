/** Draws single nodes: in full if there are few, from images drawn in advance if there are many. */
import { LOGO_SIDE, logoOf, type Logo } from "../logos/logos.svelte";
import type { NodeStatus, RunState } from "../../core/model/status";
import { glyphOf, traceGlyph } from "../appearance/glyphs";
import type { Palette } from "../appearance/palette";
import type { SceneNode } from "../scene/elements";
import type { Canvas2D } from "./frame";
import { trace, traceInner, type Outline } from "../appearance/shapes";

/** Everything that decides how a node looks, except its position. */
interface NodeStyle {
  outline: Outline;
  colour: string;
  /**
   * `stack`: whether to draw several shapes behind each other. `group`: whether to draw the glyph of a group. A group with
   * only one member has this glyph, but is not a stack.
   */
  stack: boolean;
  group: boolean;
  runState: RunState;
  stale: NodeStatus["stale"];
  pseudo: boolean;
  /** Icon of a node outside the cluster. Empty if the node has none. */
  icon: string;
  logo: Logo | null;
  /** Fill level from 0 to 1. -1 if no metric is shown. */
  level: number;
  /** Opacity: see {@link SceneNode}. */
  shade: number;
  presence: number;
}

export function colourOf({ status }: SceneNode, palette: Palette): string {
  return palette[status.alert || "neutral"];
}

export function nodeStyleOf(item: SceneNode, palette: Palette): NodeStyle {
  return {
    outline: item.outline,
    colour: colourOf(item, palette),
    stack: item.status.stack,
    group: item.node.stack,
    runState: item.status.runState,
    stale: item.status.stale,
    pseudo: item.node.pseudo,
    icon: item.node.icon,
    logo: item.level ? null : logoOf(item.node),
    level: item.level ? item.level.level : -1,
    shade: item.shade,
    presence: item.presence,
  };
}

/** Vertical offsets of the shapes behind the front shape of a stack, relative to the radius. */
const STACK_STEPS = [0.3, 0.15];

/** Draws one node at (x, y) in full, without its label. Changes `globalAlpha`. */
export function drawNode(
  ctx: Canvas2D,
  style: NodeStyle,
  palette: Palette,
  x: number,
  y: number,
  radius: number,
): void {
  const line = Math.min(2.5, Math.max(1.1, radius * 0.075));
  const lift = style.stack ? radius * 0.15 : 0;
  ctx.globalAlpha = style.shade * style.presence;
  if (style.stack) {
    for (const step of STACK_STEPS)
      outline(ctx, style, palette, x, y + radius * step - lift, radius, line, 0.55);
  }
  outline(ctx, style, palette, x, y - lift, radius, line, 1);
  if (style.level >= 0) drawLevel(ctx, style, x, y - lift, radius);
  else if (style.logo) drawLogo(ctx, style, style.logo, palette, x, y - lift, radius);
  else drawGlyph(ctx, style, x, y - lift, radius);
  if (style.stale) drawClock(ctx, style, palette, x, y - lift, radius);
  else if (style.runState === "paused") drawPause(ctx, style, palette, x, y - lift, radius);
}

function outline(
  ctx: Canvas2D,
  style: NodeStyle,
  palette: Palette,
  x: number,
  y: number,
  radius: number,
  line: number,
  strength: number,
): void {
  const alpha = ctx.globalAlpha;
  const runs = style.runState === "running" && !style.stale;
  ctx.beginPath();
  trace(ctx, style.outline.shape, x, y, radius);
  if (style.shade < 1) {
    // Faded nodes are paler but not transparent. The background colour under them hides the edges behind them.
    ctx.globalAlpha = style.presence;
    ctx.fillStyle = palette.background;
    ctx.fill();
    ctx.globalAlpha = alpha;
  }
  ctx.fillStyle = runs ? palette.surface : palette.background;
  ctx.fill();
  if (runs && style.colour !== palette.neutral) {
    ctx.globalAlpha = alpha * palette.tint;
    ctx.fillStyle = style.colour;
    ctx.fill();
  }
  if (style.stale && strength === 1) {
    drawHatch(ctx, style, x, y, radius);
    ctx.beginPath();
    trace(ctx, style.outline.shape, x, y, radius);
  }
  ctx.globalAlpha = alpha * strength * staleAlpha(style);
  ctx.strokeStyle = style.colour;
  ctx.lineWidth = line;
  ctx.lineJoin = "round";
  ctx.setLineDash(dashes(style, line));
  ctx.stroke();
  ctx.setLineDash([]);
  ctx.beginPath();
  traceInner(ctx, style.outline.shape, x, y, radius);
  ctx.stroke();
  ctx.globalAlpha = alpha;
}

function dashes(style: NodeStyle, line: number): number[] {
  if (style.runState !== "running") return [line * 3.2, line * 2.4];
  return style.outline.dotted || style.pseudo ? [line * 2, line * 1.8] : [];
}

/** Opacity of the outline. Stale nodes are paler, but must remain visible. */
function staleAlpha(style: NodeStyle): number {
  if (!style.stale) return 1;
  return style.stale === "gone" ? 0.6 : 0.8;
}

/** Diagonal lines over a stale node. If its hosts are gone, the lines are twice as dense. */
function drawHatch(ctx: Canvas2D, style: NodeStyle, x: number, y: number, radius: number): void {
  const alpha = ctx.globalAlpha;
  const reach = radius * 1.2;
  const step = Math.max(2.5, radius * (style.stale === "gone" ? 0.2 : 0.4));
  ctx.save();
  ctx.beginPath();
  trace(ctx, style.outline.shape, x, y, radius);
  ctx.clip();
  ctx.globalAlpha = alpha * 0.4;
  ctx.strokeStyle = style.colour;
  ctx.lineWidth = Math.max(0.75, radius * 0.04);
  ctx.beginPath();
  for (let offset = -2 * reach; offset <= 2 * reach; offset += step) {
    ctx.moveTo(x + offset - reach, y + reach);
    ctx.lineTo(x + offset + reach, y - reach);
  }
  ctx.stroke();
  ctx.restore();
}

/** A small clock at the upper right of a stale node. */
function drawClock(
  ctx: Canvas2D,
  style: NodeStyle,
  palette: Palette,
  x: number,
  y: number,
  radius: number,
): void {
  if (radius < 7) return;
  const size = Math.max(4, radius * 0.34);
  const [cx, cy] = [x + radius * 0.76, y - radius * 0.7];
  ctx.beginPath();
  ctx.arc(cx, cy, size, 0, 2 * Math.PI);
  ctx.fillStyle = palette.background;
  ctx.fill();
  ctx.strokeStyle = style.colour;
  ctx.lineWidth = Math.max(1, size * 0.2);
  ctx.stroke();
  ctx.beginPath();
  ctx.moveTo(cx, cy - size * 0.55);
  ctx.lineTo(cx, cy);
  ctx.lineTo(cx + size * 0.4, cy + size * 0.25);
  ctx.stroke();
}

/** A pause symbol at the lower right. */
function drawPause(
  ctx: Canvas2D,
  style: NodeStyle,
  palette: Palette,
  x: number,
  y: number,
  radius: number,
): void {
  if (radius < 5) return;
  const size = Math.max(4, radius * 0.36);
  const [cx, cy] = [x + radius * 0.72, y + radius * 0.62];
  ctx.beginPath();
  ctx.arc(cx, cy, size, 0, 2 * Math.PI);
  ctx.fillStyle = style.colour;
  ctx.fill();
  ctx.fillStyle = palette.background;
  for (const side of [-0.45, 0.15]) ctx.fillRect(cx + side * size, cy - size * 0.5, size * 0.3, size);
}

function drawLevel(ctx: Canvas2D, style: NodeStyle, x: number, y: number, radius: number): void {
  const alpha = ctx.globalAlpha;
  ctx.save();
  ctx.beginPath();
  trace(ctx, style.outline.shape, x, y, radius);
  ctx.clip();
  ctx.globalAlpha = alpha * 0.42;
  ctx.fillStyle = style.colour;
  // A small value is at least visible as a line.
  const height = style.level > 0 ? Math.max(0.06, style.level) * 2 * radius : 0;
  ctx.fillRect(x - 1.5 * radius, y + radius - height, 3 * radius, height + radius);
  ctx.restore();
}

function drawGlyph(ctx: Canvas2D, style: NodeStyle, x: number, y: number, radius: number): void {
  const glyph = glyphOf(style.outline.shape, style.group, style.pseudo, style.icon);
  if (radius < 9 || glyph.length === 0) return;
  ctx.beginPath();
  traceGlyph(ctx, glyph, x, y + (style.outline.shape === "cloud" ? radius * 0.04 : 0), radius * 0.36);
  ctx.strokeStyle = style.colour;
  ctx.lineWidth = Math.max(1, radius * 0.062);
  ctx.lineCap = "round";
  ctx.lineJoin = "round";
  const alpha = ctx.globalAlpha;
  if (style.runState !== "running" || style.stale) ctx.globalAlpha = alpha * 0.5;
  ctx.stroke();
  ctx.globalAlpha = alpha;
}

function drawLogo(
  ctx: Canvas2D,
  style: NodeStyle,
  logo: Logo,
  palette: Palette,
  x: number,
  y: number,
  radius: number,
): void {
  const side = radius * 1.1;
  ctx.save();
  if (style.runState !== "running" || style.stale) ctx.globalAlpha *= 0.5;
  ctx.translate(x - side / 2, y - side / 2);
  ctx.scale(side / LOGO_SIDE, side / LOGO_SIDE);
  ctx.fillStyle = palette.muted;
  ctx.fill(logo);
  ctx.restore();
}

/** Radii of the images in device pixels. The smallest image that is large enough is used, and scaled down. */
const SPRITE_RADII = [10, 20, 40];
const LEVEL_STEPS = 8;

/** Maximum number of images. When there are more, all are dropped. 130 logos in three sizes, also as stacks, need 780. */
const SPRITES_MAX = 1024;

/** Width and height of an image, relative to the radius. There is room for a stack and the outline. */
const SPRITE_SIDE = 3;

export class Sprites {
  private readonly images = new Map<string, OffscreenCanvas>();

  clear(): void {
    this.images.clear();
  }

  /** Draws one node from its image. `ratio` is device pixels per CSS pixel. */
  draw(
    ctx: Canvas2D,
    style: NodeStyle,
    palette: Palette,
    x: number,
    y: number,
    radius: number,
    ratio: number,
  ): void {
    const prepared = SPRITE_RADII.find((size) => size >= radius * ratio) ?? 40;
    const step = style.level < 0 ? -1 : Math.round(style.level * LEVEL_STEPS);
    const key = `${style.outline.shape}${style.outline.dotted ? "." : ""}${style.pseudo ? "~" : ""}${style.stack ? "=" : ""}${style.group ? "+" : ""}${style.logo?.name ?? style.icon}${style.runState}${style.stale ?? ""}|${style.colour}|${step}|${prepared}`;
    let image = this.images.get(key);
    if (!image) {
      image = prepare(
        { ...style, shade: 1, presence: 1, level: step < 0 ? -1 : step / LEVEL_STEPS },
        palette,
        prepared,
      );
      if (this.images.size >= SPRITES_MAX) this.images.clear();
      this.images.set(key, image);
    }
    const side = SPRITE_SIDE * radius;
    ctx.globalAlpha = style.shade * style.presence;
    ctx.drawImage(image, x - side / 2, y - side / 2, side, side);
  }
}

function prepare(style: NodeStyle, palette: Palette, radius: number): OffscreenCanvas {
  const side = SPRITE_SIDE * radius;
  const image = new OffscreenCanvas(side, side);
  const ctx = image.getContext("2d");
  if (ctx) drawNode(ctx, style, palette, side / 2, side / 2, radius);
  return image;
}
