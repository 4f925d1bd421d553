/** Commands that choose what the page shows: the mode, the search and the panels. */
import { MODES, type Panel } from "../../core/model/url";
import { closePanel, hasFocus } from "../../features/panels/close";
import type { Session } from "../../core/session/session";
import { MODE_KEYS } from "./mode-keys";
import type { Command, CommandContext } from "../../features/commands/command";
import { commandStrings as texts } from "./strings";

export function modeCommands({ session }: CommandContext): Command[] {
  return [
    ...MODES.map((mode) => ({
      title: texts.modes[mode],
      keys: [MODE_KEYS[mode]],
      run: () => session.go.setMode(mode),
    })),
    {
      title: texts.toggleMode,
      keys: ["v"],
      run: () => session.go.setMode(session.mode === "map" ? "table" : "map"),
    },
  ];
}

export function searchCommands({ session }: CommandContext): Command[] {
  return [
    {
      title: texts.search,
      keys: ["/"],
      isDisabled: session.screen !== "",
      run: () => document.getElementById("search")?.focus(),
    },
  ];
}

export function panelCommands({ session }: CommandContext): Command[] {
  const toggle = (panel: Panel) => (): void =>
    session.state.view.panel === panel ? closePanel(session) : session.go.setPanel(panel);
  return [
    { title: texts.peers, keys: ["p"], run: toggle("peers") },
    { title: texts.changes, keys: ["c"], isDisabled: !session.hasChanges, run: toggle("changes") },
    { title: texts.escape, keys: ["Escape"], run: () => escape(session) },
  ];
}

/**
 * Closes the panel below the map if it has the focus. Otherwise does the first possible of these steps: closes the visible
 * details, closes this panel, leaves charts or a problem, zooms out of the resources by one level, clears the search, leaves a group or a focus.
 */
function escape(session: Session): void {
  const { panel, query, focus, inside: groups } = session.state.view;
  const inside = session.mode === "resources" ? session.setting("inside") : "";
  if (panel !== "" && (hasFocus(panel) || !session.card)) closePanel(session);
  else if (session.card) session.go.closeTop();
  else if (session.charts) session.go.setSetting("charts", "", "push");
  else if (session.openProblem !== "") session.go.openProblem("");
  else if (inside !== "") session.go.setSetting("inside", /^([^/]*)\//.exec(inside)?.[1] ?? "", "push");
  else if (query !== "" || session.mode !== "map") session.go.setQuery("");
  else session.go.leaveTo({ focus: groups.length > 0 ? focus : "", inside: groups.slice(0, -1) });
}
