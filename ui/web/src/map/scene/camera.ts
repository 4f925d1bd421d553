/** The visible part of the map, and conversion between map and screen positions. */
import type { Bounds, Point } from "../layout/geometry";

export interface Camera {
  /** The map position in the centre of the screen area that no panel covers. */
  x: number;
  y: number;
  /** Screen pixels per map unit. */
  zoom: number;
}

export interface Viewport {
  /** In CSS pixels. */
  width: number;
  height: number;
  /** Width in pixels that a panel covers at the right. */
  covered: number;
}

export const ZOOM_MIN = 0.02;
export const ZOOM_MAX = 3;

/** Maximum zoom of {@link fit}, so that a map with few nodes does not look huge. */
const FIT_ZOOM_MAX = 1.6;

/** Space around the fitted map in pixels. The row of problems lies in the top margin, and the zoom buttons in the bottom margin. */
const MARGIN = { side: 20, top: 56, bottom: 42 };
/** On narrow screens, the space at each side is at most this share of the width. */
const SIDE_SHARE = 0.03;
/** On screens that are higher than wide, the last row has the names of clouds. They need this much more space in pixels. */
const CLOUD_NAMES = 20;

export function centre(viewport: Viewport): Point {
  return { x: (viewport.width - viewport.covered) / 2, y: viewport.height / 2 };
}

export function toScreen(camera: Camera, viewport: Viewport, point: Point): Point {
  const middle = centre(viewport);
  return {
    x: (point.x - camera.x) * camera.zoom + middle.x,
    y: (point.y - camera.y) * camera.zoom + middle.y,
  };
}

export function toMap(camera: Camera, viewport: Viewport, point: Point): Point {
  const middle = centre(viewport);
  return {
    x: (point.x - middle.x) / camera.zoom + camera.x,
    y: (point.y - middle.y) / camera.zoom + camera.y,
  };
}

/** Zooms by `factor`. `anchor` is a screen position. The part of the map at this position does not move. */
export function zoomAt(camera: Camera, viewport: Viewport, anchor: Point, factor: number): Camera {
  const zoom = clamp(camera.zoom * factor, ZOOM_MIN, ZOOM_MAX);
  const fixed = toMap(camera, viewport, anchor);
  const middle = centre(viewport);
  return { x: fixed.x - (anchor.x - middle.x) / zoom, y: fixed.y - (anchor.y - middle.y) / zoom, zoom };
}

export function panBy(camera: Camera, dx: number, dy: number): Camera {
  return { ...camera, x: camera.x - dx / camera.zoom, y: camera.y - dy / camera.zoom };
}

/** The part of the screen that the whole map may fill, as distances from the sides. */
export function margins(viewport: Viewport): Record<"left" | "bottom" | "width" | "height", number> {
  const free = viewport.width - viewport.covered;
  const left = Math.min(MARGIN.side, free * SIDE_SHARE);
  const bottom = MARGIN.bottom + (viewport.width < viewport.height ? CLOUD_NAMES : 0);
  const height = viewport.height - MARGIN.top - bottom;
  return { left, bottom, width: Math.max(80, free - 2 * left), height: Math.max(80, height) };
}

/** Ratio of width to height of the space for the whole map. */
export function aspectOf(viewport: Viewport): number {
  const { width, height } = margins(viewport);
  return width / height;
}

/** The camera that shows all of `bounds`. */
export function fit(bounds: Bounds, viewport: Viewport): Camera {
  const { bottom, width, height } = margins(viewport);
  const across = width / Math.max(1, bounds.right - bounds.left);
  const down = height / Math.max(1, bounds.bottom - bounds.top);
  const zoom = clamp(Math.min(across, down), ZOOM_MIN, FIT_ZOOM_MAX);
  return {
    x: (bounds.left + bounds.right) / 2,
    y: (bounds.top + bounds.bottom) / 2 + (bottom - MARGIN.top) / 2 / zoom,
    zoom,
  };
}

/** Moves the camera as little as possible, so that `point` is at least `margin` pixels inside the visible area. */
export function reveal(camera: Camera, viewport: Viewport, point: Point, margin: number): Camera {
  const seen = toScreen(camera, viewport, point);
  const free = viewport.width - viewport.covered;
  const x = clamp(seen.x, Math.min(margin, free / 2), Math.max(free - margin, free / 2));
  const y = clamp(
    seen.y,
    Math.min(margin, viewport.height / 2),
    Math.max(viewport.height - margin, viewport.height / 2),
  );
  return panBy(camera, x - seen.x, y - seen.y);
}

/**
 * A camera between `a` (`t` = 0) and `b` (`t` = 1). In equal steps of `t`, the zoom changes by equal factors. This looks
 * more even than equal differences.
 */
export function interpolate(a: Camera, b: Camera, t: number): Camera {
  return {
    x: a.x + (b.x - a.x) * t,
    y: a.y + (b.y - a.y) * t,
    zoom: a.zoom * (b.zoom / a.zoom) ** t,
  };
}

function clamp(value: number, low: number, high: number): number {
  return Math.min(high, Math.max(low, value));
}
