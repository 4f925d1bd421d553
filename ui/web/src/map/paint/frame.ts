/** The context that all drawing functions get for one frame: the canvas, the scene, the palette and the zoom. */
import type { Bounds, Point } from "../layout/geometry";
import type { Logo } from "../logos/logos.svelte";
import type { ChangeMarks } from "../../core/model/change-marks";
import type { DrawList } from "./draw-list";
import type { Palette } from "../appearance/palette";
import type { Scene } from "../scene/scene";
import type { PathSink } from "../appearance/shapes";

/** The part of the canvas API that the map may use. `features/share/svg-canvas.ts` implements it too, to save the map as SVG. */
export interface Canvas2D
  extends
    PathSink,
    Pick<
      CanvasRenderingContext2D,
      | "fillStyle"
      | "strokeStyle"
      | "globalAlpha"
      | "lineWidth"
      | "lineCap"
      | "lineJoin"
      | "setLineDash"
      | "font"
      | "textAlign"
      | "textBaseline"
      | "fillText"
      | "measureText"
      | "beginPath"
      | "roundRect"
      | "fillRect"
      | "strokeRect"
      | "drawImage"
      | "translate"
      | "scale"
      | "save"
      | "restore"
    > {
  readonly canvas: { width: number; height: number };
  setTransform(a: number, b: number, c: number, d: number, e: number, f: number): void;
  fill: (() => void) & ((logo: Logo) => void);
  stroke(): void;
  clip(): void;
}

export interface Frame extends DrawList {
  ctx: Canvas2D;
  /** Device pixels per CSS pixel. */
  ratio: number;
  palette: Palette;
  scene: Scene;
  /** Draws the marks of `scene.changes`. `null` if the map has none. */
  changeLayer: ChangeLayer | null;
  zoom: number;
  /** Converts a position on the map to CSS pixels. */
  onScreen: (point: Point) => Point;
}

/** The marks of changes on the map, and the functions that draw them. These are loaded later: see `change-layer.ts`. */
export interface ChangeLayer extends ChangeMarks {
  drawEdges(frame: Frame): void;
  /** `texts` are the parts of the screen that the symbols of edges must not cover. */
  drawSymbols(frame: Frame, texts: readonly Bounds[]): void;
}
