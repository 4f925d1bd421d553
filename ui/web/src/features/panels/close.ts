/** Closes the panel below the map without losing the keyboard focus. */
import type { Session } from "../../core/session/session";

/** If the focus was in the panel, it moves to the button that opens the panel. */
export function closePanel(session: Session): void {
  const { panel } = session.state.view;
  if (hasFocus(panel)) document.getElementById(`${panel}-button`)?.focus();
  session.go.setPanel("");
}

/** Whether the focus is in the element with this id. */
export function hasFocus(id: string): boolean {
  return document.getElementById(id)?.contains(document.activeElement) ?? false;
}
