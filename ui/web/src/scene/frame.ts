/** What all functions need that draw a part of one frame. */
import type { Point } from "../layout/geometry";
import type { DrawList } from "./draw-list";
import type { Palette } from "./palette";
import type { Scene } from "./scene";

export interface Frame extends DrawList {
  ctx: CanvasRenderingContext2D;
  /** Device pixels per CSS pixel. */
  ratio: number;
  palette: Palette;
  scene: Scene;
  zoom: number;
  /** Converts a position on the map to CSS pixels. */
  onScreen: (point: Point) => Point;
}
