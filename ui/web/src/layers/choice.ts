/** The layer that the user has chosen. The address has it as `layer=`, and its pinned group as `pin=`. */
import type { Session } from "../session";

/** The empty text is the map without a layer. */
export const LAYERS = ["", "networks", "volumes"] as const;

export type Layer = (typeof LAYERS)[number];

/** Only single containers share networks and volumes. */
export const TOPOLOGY = "containers";

export function hasLayers(session: Session): boolean {
  return session.state.view.topologyId === TOPOLOGY;
}

export function layerOf(session: Session): Layer {
  const chosen = LAYERS.find((layer) => layer === session.setting("layer"));
  return chosen && hasLayers(session) ? chosen : "";
}

export function showNextLayer(session: Session): void {
  setLayer(session, LAYERS[(LAYERS.indexOf(layerOf(session)) + 1) % LAYERS.length] ?? "");
}

/** Shows a layer. `pin` is the id of the group that stands out. */
export function setLayer(session: Session, layer: string, pin = ""): void {
  session.go.setSetting("layer", layer);
  session.go.setSetting("pin", pin);
}
