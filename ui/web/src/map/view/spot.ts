/**
 * A spot describes the camera in a link, for example `0.8~ID`: the zoom, and the id of the node in the middle of the screen. Positions
 * would not work, because the layout depends on the size of the window and on earlier updates.
 */
import { ZOOM_MAX, ZOOM_MIN, type Camera } from "../scene/camera";
import type { SceneNode } from "../scene/elements";

type Items = ReadonlyMap<string, Pick<SceneNode, "to">>;

/** Empty if there are no nodes. */
export function spotOf({ x, y, zoom }: Camera, items: Items): string {
  let spot = "";
  let least = Infinity;
  for (const [id, { to }] of items) {
    const distance = Math.hypot(to.x - x, to.y - y);
    if (distance >= least) continue;
    least = distance;
    spot = `${zoom.toFixed(3)}~${id}`;
  }
  return spot;
}

/** `undefined` if the spot is invalid, or if its node is not on the map. */
export function cameraAt(spot: string, items: Items): Camera | undefined {
  const zoom = parseFloat(spot);
  const item = items.get(spot.slice(spot.indexOf("~") + 1));
  return item && zoom >= ZOOM_MIN && zoom <= ZOOM_MAX ? { ...item.to, zoom } : undefined;
}
