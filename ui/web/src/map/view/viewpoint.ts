/** Decides where the camera is: it follows the user's gestures, the selection, the link and new layouts. */
import { NODE_RADIUS, type Point } from "../layout/geometry";
import {
  fit,
  interpolate,
  panBy,
  reveal,
  toMap,
  toScreen,
  zoomAt,
  type Camera,
  type Viewport,
} from "../scene/camera";
import type { SceneNode } from "../scene/elements";
import { easeInOut, type Scene } from "../scene/scene";
import { cameraAt, spotOf } from "./spot";

export interface ViewpointEvents {
  /** The whole map is visible again. */
  onFit(): void;
  /** The camera has stopped at another spot: see `spot.ts`. Empty if it shows the whole map. */
  onSpot(spot: string): void;
}

/** What the user saw before a new layout. */
interface Before {
  /** Map position of the selected node. */
  selected: Point | undefined;
  isWhole: boolean;
}

/** Minimum distance between a revealed node and the sides of the map. */
const REVEAL_MARGIN_PX = 60;

const CAMERA_MS = 320;
/** The camera has stopped if it gets no new goal for this time. Browsers limit how often the address may change. */
const REST_MS = 400;
const ZOOM_STEP = 1.35;
/** Maximum number of layouts whose camera is kept for the next visit. When there are more, all cameras are dropped. */
const CAMERAS_MAX = 32;

export class Viewpoint {
  camera: Camera = { x: 0, y: 0, zoom: 1 };
  viewport: Viewport = { width: 1, height: 1, covered: 0 };
  /** Id of the layout on the map. */
  layout = "";
  /** Whether each layout is fitted to the screen, unless the user has moved the map. */
  keepsWhole = false;
  /** Computes the camera that shows the whole map. Cards on the map replace it: see `cards.ts`. */
  wholeCamera = fit;
  /** The cameras that the user has moved, by layout. */
  private readonly cameras = new Map<string, Camera>();
  private flight: { from: Camera; to: Camera; startMs: number } | null = null;
  /** Whether the camera was set for the current topology. */
  private framed = false;
  /** Whether the user has moved or zoomed the map since it was last fitted. */
  private touched = false;
  /** The width that a panel covered when the map was last fitted. */
  private fittedCover = 0;
  /** Set when the options have changed. Then the whole map is shown after the next layout, unless `touched` is set. */
  private refit = false;
  /** The spot in the address of the page. */
  private spot = "";
  private restTimer: ReturnType<typeof setTimeout> | undefined;

  /** `draw` requests a frame. */
  constructor(
    private readonly scene: Scene,
    private readonly events: ViewpointEvents,
    private readonly draw: () => void,
  ) {}

  destroy(): void {
    clearTimeout(this.restTimer);
  }

  toMap(at: Point): Point {
    return toMap(this.camera, this.viewport, at);
  }

  resize(width: number, height: number): void {
    this.viewport = { ...this.viewport, width, height };
    if (!this.framed) this.frameAll();
    else if (!this.touched) this.fit("move");
  }

  /** Sets the width that a panel covers at the right. The map does not move, except to keep the selection visible. */
  cover(pixels: number): void {
    // The camera position is shown at the centre of the free area. This centre moves by `shift`, so the camera position
    // moves by the same distance. Then all nodes stay in place on the screen.
    const shift = (pixels - this.viewport.covered) / 2;
    const shifted = (camera: Camera): Camera => ({ ...camera, x: camera.x - shift / camera.zoom });
    this.viewport = { ...this.viewport, covered: pixels };
    this.camera = shifted(this.camera);
    if (this.flight)
      this.flight = { ...this.flight, from: shifted(this.flight.from), to: shifted(this.flight.to) };
    this.revealSelected();
    // The map has made room for the panel, so it returns when the panel closes.
    if (shift < 0 && !this.touched && (this.fittedCover > pixels || this.outside() > 0)) this.fit();
    this.draw();
  }

  /** Fits the map again after a card on it has changed, unless the user has moved the map or reads details. */
  makeRoom(): void {
    if (this.framed && !this.touched && this.viewport.covered === 0) this.fit();
  }

  /**
   * Shows the spot of a link. If the map is not there yet, this becomes its first camera. Call this also when the link gets another
   * layout, so that it does not get a spot of the old one.
   */
  setSpot(spot: string): void {
    clearTimeout(this.restTimer);
    const camera = spot !== this.spot && cameraAt(spot, this.scene.items);
    this.spot = spot;
    if (camera) this.touch(camera);
  }

  pan(dx: number, dy: number): void {
    this.touch(panBy(this.camera, dx, dy));
  }

  /** Zooms around a screen position. */
  zoom(anchor: Point, factor: number, how: "move" | "fly" = "move"): void {
    this.touch(zoomAt(this.camera, this.viewport, anchor, factor), how);
  }

  /** Zooms in by a number of steps around the centre. A negative number zooms out. */
  zoomBy(steps: number): void {
    const { goal, viewport } = this;
    this.touch(zoomAt(goal, viewport, toScreen(goal, viewport, goal), ZOOM_STEP ** steps), "fly");
  }

  /** Shows the whole map. */
  fit(how: "move" | "fly" = "fly"): void {
    const bounds = this.scene.bounds();
    this.touched = false;
    this.fittedCover = this.viewport.covered;
    if (bounds) this[how](this.wholeCamera(bounds, this.viewport));
    this.events.onFit();
  }

  /** Shows the whole map after the next layout. If the nodes keep their places, a camera that the user has moved stays. */
  fitNextLayout(keepsPlaces: boolean): void {
    this.refit = true;
    this.touched &&= keepsPlaces;
  }

  /** Keeps the camera for the next visit of this layout. Call this before the map gets another topology. */
  leave(): void {
    if (this.touched) this.cameras.set(this.layout, this.camera);
    else this.cameras.delete(this.layout);
    if (this.cameras.size > CAMERAS_MAX) this.cameras.clear();
    this.framed = false;
    this.touched = false;
    this.refit = false;
    this.flight = null;
  }

  beforeLayout(): Before {
    const item = this.selectedItem();
    return { selected: item && { x: item.x, y: item.y }, isWhole: this.outside() === 0 };
  }

  /** `isComplete` says whether the layout has all nodes, and `isFresh` whether all of them may have moved. */
  afterLayout(before: Before, isComplete: boolean, isFresh: boolean): void {
    if (this.scene.items.size === 0) return;
    if (!this.framed) this.frameAll();
    else if (this.refit && isComplete) this.fitAnew();
    else if (this.keepsWhole && !this.touched) this.fit();
    else if (isFresh) this.follow(before);
  }

  /** Whether a node will be on the screen when all animations have ended. */
  isOnScreen(item: SceneNode): boolean {
    const { goal, viewport } = this;
    const { x, y } = toScreen(goal, viewport, item.to);
    return Math.min(x, y, viewport.width - x, viewport.height - y) >= NODE_RADIUS * goal.zoom;
  }

  /** Number of nodes that will not be completely on the screen when all animations have ended. */
  outside(): number {
    let count = 0;
    for (const item of this.scene.items.values()) {
      if (!this.isOnScreen(item) && !item.gone) count += 1;
    }
    return count;
  }

  /** Keeps the selection beside the details. If the user has not moved the map, its neighbours stay visible too where possible. */
  revealSelected(): void {
    const item = this.selectedItem();
    const edge = this.scene.selectedEdge;
    const neighbours = this.touched ? [] : [...this.scene.emphasis.nodes];
    if (item) this.reveal([...neighbours, item.id]);
    else if (edge) this.reveal([edge.from.id, edge.to.id]);
  }

  /** Moves the camera as little as possible, so that nodes are visible. If not all of them fit, the last ones win. */
  reveal(ids: readonly string[]): void {
    const points = ids.flatMap((id) => this.scene.items.get(id)?.to ?? []);
    const goal = points.reduce<Camera>(
      (camera, point) => reveal(camera, this.viewport, point, REVEAL_MARGIN_PX),
      this.goal,
    );
    if (goal.x !== this.camera.x || goal.y !== this.camera.y) this.fly(goal);
  }

  /** Advances the flight of the camera to `nowMs`. Returns whether it continues. */
  tick(nowMs: number): boolean {
    if (!this.flight) return false;
    const t = Math.min(1, Math.max(0, (nowMs - this.flight.startMs) / CAMERA_MS));
    this.camera = interpolate(this.flight.from, this.flight.to, easeInOut(t));
    if (t >= 1) this.flight = null;
    return t < 1;
  }

  /** The camera at the end of its flight. */
  private get goal(): Camera {
    return this.flight?.to ?? this.camera;
  }

  /**
   * Moves the camera after a new layout. A selected node stays where it was on the screen. If no node is selected and the
   * whole map was visible before, the whole map is shown again. Otherwise the camera does not move.
   */
  private follow({ selected, isWhole }: Before): void {
    const after = this.selectedItem()?.to;
    const { camera } = this;
    if (selected && after)
      this.fly({ ...camera, x: camera.x + after.x - selected.x, y: camera.y + after.y - selected.y });
    else if (isWhole) this.fit();
  }

  /** Shows the whole map after a change of options, unless the user has moved or zoomed it. */
  private fitAnew(): void {
    this.refit = false;
    if (this.touched) return this.reportSpot();
    // The filter of a link arrives after its first map.
    const linked = cameraAt(this.spot, this.scene.items);
    if (linked) this.touch(linked);
    else this.fit();
  }

  /** Sets the first camera of a topology: that of the link, that of the last visit, or one that shows the whole map. */
  private frameAll(): void {
    const bounds = this.scene.bounds();
    if (!bounds || this.viewport.width <= 1) return;
    const left = cameraAt(this.spot, this.scene.items) ?? this.cameras.get(this.layout);
    this.move(left ?? this.wholeCamera(bounds, this.viewport));
    this.touched = left !== undefined;
    this.framed = true;
  }

  private selectedItem(): SceneNode | undefined {
    const { selected } = this.scene.focus;
    return selected === null ? undefined : this.scene.items.get(selected);
  }

  /** Sets a camera that the user has chosen. */
  private touch(camera: Camera, how: "move" | "fly" = "move"): void {
    this.touched = true;
    this[how](camera);
  }

  private move(camera: Camera): void {
    this.flight = null;
    this.camera = camera;
    this.reportSpot();
    this.draw();
  }

  private fly(to: Camera): void {
    if (this.scene.reducedMotion) return this.move(to);
    this.flight = { from: this.camera, to, startMs: performance.now() };
    this.reportSpot();
    this.draw();
  }

  private reportSpot(): void {
    clearTimeout(this.restTimer);
    this.restTimer = setTimeout(() => {
      const spot = this.touched ? spotOf(this.goal, this.scene.items) : "";
      // Before a refit, the spot of the link is still needed.
      if (this.framed && !this.refit && spot !== this.spot) this.events.onSpot((this.spot = spot));
    }, REST_MS);
  }
}
