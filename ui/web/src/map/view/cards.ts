/** Fits the map into the space that its overlays leave free. These are the legend of a metric and the breadcrumbs. */
import type { Attachment } from "svelte/attachments";
import type { Bounds } from "../layout/geometry";
import { fit, margins, panBy, toScreen, zoomAt, type Camera, type Viewport } from "../scene/camera";
import type { Viewpoint } from "./viewpoint";

/** Distance between a card and the map, in pixels. */
const GAP = 12;
/** If the map would shrink below this share of its size, it stays below the cards. */
const SHRINK_MIN = 0.5;

/** The page has only one map. */
const cards = new Set<HTMLElement>();

/** Attach this to a card whose offset parent has the size of the map. */
export function keepClear(viewpoint: Viewpoint): Attachment<HTMLElement> {
  return (card) => {
    cards.add(card);
    viewpoint.wholeCamera = (bounds, viewport) => fitBeside(bounds, viewport, [...cards].map(boundsOf));
    // The width of a legend changes with its numbers. That must not move the map.
    let height = 0;
    const observer = new ResizeObserver(() => {
      if (card.offsetHeight !== height) viewpoint.makeRoom();
      height = card.offsetHeight;
    });
    observer.observe(card);
    return () => {
      observer.disconnect();
      cards.delete(card);
      viewpoint.makeRoom();
    };
  };
}

/** The camera that shows all of `bounds` as large as possible, outside of the screen areas in `covers`. */
export function fitBeside(bounds: Bounds, viewport: Viewport, covers: readonly Bounds[]): Camera {
  const plain = fit(bounds, viewport);
  const from = toScreen(plain, viewport, { x: bounds.left, y: bounds.top });
  const to = toScreen(plain, viewport, { x: bounds.right, y: bounds.bottom });
  const map = { left: from.x, top: from.y, right: to.x, bottom: to.y };
  if (!covers.some((cover) => overlap(cover, map))) return plain;

  const { left, bottom, width, height } = margins(viewport);
  const floor = viewport.height - bottom;
  let rooms = [{ left, right: left + width, top: floor - height, bottom: floor }];
  for (const cover of covers) rooms = rooms.flatMap((room) => partsAround(cover, room));
  const scaleIn = (room: Bounds): number =>
    Math.min(1, (room.right - room.left) / (to.x - from.x), (room.bottom - room.top) / (to.y - from.y));
  const [best] = rooms.sort((a, b) => scaleIn(b) - scaleIn(a));
  if (!best || scaleIn(best) < SHRINK_MIN) return plain;

  const smaller = zoomAt(plain, viewport, from, scaleIn(best));
  const end = toScreen(smaller, viewport, { x: bounds.right, y: bounds.bottom });
  return panBy(
    smaller,
    (best.left + best.right - from.x - end.x) / 2,
    (best.top + best.bottom - from.y - end.y) / 2,
  );
}

/** The parts of `room` on each side of `cover`. A part has a negative size if there is no space on its side. */
function partsAround(cover: Bounds, room: Bounds): Bounds[] {
  return [
    { ...room, left: Math.max(room.left, cover.right + GAP) },
    { ...room, right: Math.min(room.right, cover.left - GAP) },
    { ...room, top: Math.max(room.top, cover.bottom + GAP) },
    { ...room, bottom: Math.min(room.bottom, cover.top - GAP) },
  ];
}

function overlap(a: Bounds, b: Bounds): boolean {
  return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
}

function boundsOf({ offsetLeft: left, offsetTop: top, offsetWidth, offsetHeight }: HTMLElement): Bounds {
  return { left, top, right: left + offsetWidth, bottom: top + offsetHeight };
}
