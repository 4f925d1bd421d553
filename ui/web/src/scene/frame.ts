/** What all functions need that draw a part of one frame. */
import type { Point } from "../layout/geometry";
import type { ChangeMarks } from "../model/change-marks";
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

/** The marks of changes on the map, and the functions that draw them. These are loaded later: see `change-layer.ts`. */
export interface ChangeLayer extends ChangeMarks {
  drawEdges(frame: Frame): void;
  drawNodes(frame: Frame): void;
}
