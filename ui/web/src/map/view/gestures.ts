/** Translates pointer, touch and wheel events on the map into pan, zoom, hover and click. */
import type { Point } from "../layout/geometry";

export interface GestureEvents {
  pan(dx: number, dy: number): void;
  /** A press with the mouse begins. Returns whether there is something that can be dragged. */
  grab(at: Point): boolean;
  /** What was grabbed is now at `at`. The press ends with `isDropped`. */
  drag(at: Point, isDropped: boolean): void;
  zoom(anchor: Point, factor: number): void;
  /** The pointer moved to `at`, or left the map (`null`). */
  point(at: Point | null): void;
  /** `coarse` is true for touch, which is less exact. */
  click(at: Point, coarse: boolean): void;
  doubleClick(at: Point): void;
}

/** A press that moves at most this many pixels is a click. */
const CLICK_PX = 4;
/** The same for a finger, which is less steady. */
const TAP_PX = 10;

/**
 * Zoom per pixel of scrolling. Browsers report a pinch on a touchpad as a wheel event with ctrl. Its steps are small, so it
 * needs a larger factor.
 */
const WHEEL_ZOOM = 0.0016;
const PINCH_ZOOM = 0.011;
/** Pixels of each `deltaMode`: pixel, line and page. A notch of a wheel is 120 pixels, three lines or one page. */
const WHEEL_UNIT_PX = [1, 40, 120];

/** Wheel events belong to one gesture until there is a pause of this length. */
const GESTURE_PAUSE_MS = 200;

export class Gestures {
  private readonly pressed = new Map<number, Point>();
  private travelled = 0;
  private clickPx = CLICK_PX;
  private isDragging = false;
  private scrolling = { isPan: false, untilMs: 0 };
  private readonly off = new AbortController();

  constructor(
    private readonly element: HTMLElement,
    private readonly events: GestureEvents,
  ) {
    const { signal } = this.off;
    element.addEventListener("pointerdown", (event) => this.down(event), { signal });
    element.addEventListener("pointermove", (event) => this.moved(event), { signal });
    element.addEventListener("pointerup", (event) => this.up(event), { signal });
    element.addEventListener("pointercancel", (event) => this.cancel(event), { signal });
    element.addEventListener("pointerleave", () => this.events.point(null), { signal });
    element.addEventListener("dblclick", (event) => this.events.doubleClick(at(event)), { signal });
    element.addEventListener("wheel", (event) => this.wheel(event), { signal, passive: false });
  }

  release(): void {
    this.off.abort();
  }

  private down(event: PointerEvent): void {
    if (event.button !== 0) return;
    this.element.setPointerCapture(event.pointerId);
    this.pressed.set(event.pointerId, at(event));
    this.travelled = this.pressed.size > 1 ? Infinity : 0;
    this.clickPx = event.pointerType === "touch" ? TAP_PX : CLICK_PX;
    // A finger covers the node under it, so touch only moves the map.
    this.isDragging = event.pointerType !== "touch" && this.events.grab(at(event));
  }

  private moved(event: PointerEvent): void {
    const before = this.pressed.get(event.pointerId);
    const now = at(event);
    if (!before) return this.events.point(now);
    const others = [...this.pressed].filter(([id]) => id !== event.pointerId);
    const [other] = others;
    this.pressed.set(event.pointerId, now);
    this.travelled += Math.hypot(now.x - before.x, now.y - before.y);
    if (other) this.pinch(before, now, other[1]);
    else if (this.travelled <= this.clickPx) return;
    else if (this.isDragging) this.events.drag(now, false);
    else this.events.pan(now.x - before.x, now.y - before.y);
  }

  private pinch(before: Point, now: Point, other: Point): void {
    const was = Math.hypot(before.x - other.x, before.y - other.y);
    const is = Math.hypot(now.x - other.x, now.y - other.y);
    this.events.pan((now.x - before.x) / 2, (now.y - before.y) / 2);
    if (was > 0 && is > 0) this.events.zoom({ x: (now.x + other.x) / 2, y: (now.y + other.y) / 2 }, is / was);
  }

  private up(event: PointerEvent): void {
    const pressed = this.pressed.delete(event.pointerId);
    if (!pressed) return;
    if (this.travelled <= this.clickPx) this.events.click(at(event), event.pointerType === "touch");
    else if (this.isDragging) this.events.drag(at(event), true);
    this.isDragging = false;
  }

  /** A dragged node stays where it was last. */
  private cancel({ pointerId }: PointerEvent): void {
    const last = this.pressed.get(pointerId);
    this.pressed.delete(pointerId);
    if (last && this.isDragging && this.travelled > this.clickPx) this.events.drag(last, true);
  }

  private wheel(event: WheelEvent): void {
    event.preventDefault();
    const isPan = event.timeStamp < this.scrolling.untilMs ? this.scrolling.isPan : isOfTouchpad(event);
    this.scrolling = { isPan, untilMs: event.timeStamp + GESTURE_PAUSE_MS };
    if (isPan && !event.ctrlKey) return this.events.pan(-event.deltaX, -event.deltaY);
    const pixels = event.deltaY * (WHEEL_UNIT_PX[event.deltaMode] ?? 1);
    const speed = event.ctrlKey ? PINCH_ZOOM : WHEEL_ZOOM;
    this.events.zoom(at(event), Math.exp(-Math.max(-240, Math.min(240, pixels)) * speed));
  }
}

/**
 * Whether the first event of a gesture comes from a touchpad. Browsers do not say this. But a wheel moves only vertically, and in
 * notches: whole lines, or multiples of 120 in `wheelDeltaY`. Two fingers begin with a few pixels.
 */
function isOfTouchpad(event: WheelEvent & { wheelDeltaY?: number }): boolean {
  if (event.deltaMode !== WheelEvent.DOM_DELTA_PIXEL) return false;
  return event.deltaX !== 0 || (Math.abs(event.deltaY) < 40 && (event.wheelDeltaY ?? 1) % 120 !== 0);
}

function at(event: MouseEvent): Point {
  return { x: event.offsetX, y: event.offsetY };
}
