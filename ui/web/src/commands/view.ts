/** Commands that choose what the page shows: the mode, the topology, the search and the panels. */
import { TABS } from "../changes/queries";
import { openPopover } from "../kit/open-popover";
import { MODES, type Panel } from "../model/url";
import { closePanel, hasFocus } from "../panels/close";
import type { Session } from "../session";
import { MODE_KEYS } from "../views/mode-keys";
import { viewStrings } from "../views/strings";
import { optionChoices } from "../views/view-choices";
import { inGroup, type Command, type CommandContext } from "./command";
import { commandStrings as texts } from "./strings";

export function modeCommands({ session }: CommandContext): Command[] {
  return inGroup(texts.groups.view, [
    ...MODES.map((mode) => ({
      id: `mode-${mode}`,
      title: texts.modes[mode],
      keys: [MODE_KEYS[mode]],
      isChosen: session.mode === mode,
      run: () => session.go.setMode(mode),
    })),
    {
      id: "mode-toggle",
      title: texts.toggleMode,
      keys: ["v"],
      run: () => session.go.setMode(session.mode === "map" ? "table" : "map"),
    },
  ]);
}

export function topologyCommands({ session }: CommandContext): Command[] {
  const { view } = session.state;
  const topologies = session.topologies
    .filter((main) => !main.hideIfEmpty || main.nodeCount + main.filteredCount > 0)
    .flatMap((main) => [
      main,
      ...main.subTopologies.map((sub) => ({ ...sub, name: `${main.name} ${sub.name}` })),
    ])
    .map(({ id, name }) => ({
      id: `topology-${id}`,
      title: name,
      isChosen: id === view.topologyId,
      run: () => session.go.openTopology(id),
    }));
  const options = optionChoices(session).flatMap((choice) =>
    choice.values.map(({ value, label }) => ({
      id: `option-${choice.label}-${value}`,
      title: `${choice.label}: ${label}`,
      isChosen: choice.chosen === value,
      isDisabled: session.mode === "resources",
      run: () => choice.choose(value),
    })),
  );
  return [...inGroup(texts.groups.topology, topologies), ...inGroup(texts.groups.options, options)];
}

export function searchCommands({ session }: CommandContext): Command[] {
  const { query, onlyFound } = session.state.view;
  return inGroup(texts.groups.search, [
    {
      id: "search",
      title: texts.search,
      keys: ["/"],
      isDisabled: session.screen !== "",
      run: () => document.getElementById("search")?.focus(),
    },
    {
      id: "search-only",
      title: texts.onlyFound,
      isChosen: onlyFound,
      isDisabled: query === "",
      run: () => session.go.setOnlyFound(!onlyFound),
    },
    ...viewStrings.filters.map(({ value, title }) => ({
      id: `filter-${value}`,
      title,
      isChosen: session.filterQuery === value,
      run: () => session.go.toggleFilter(value),
    })),
    {
      id: "search-clear",
      title: texts.clearSearch,
      isDisabled: query === "",
      run: () => session.go.setQuery(""),
    },
  ]);
}

export function panelCommands({ session }: CommandContext): Command[] {
  const toggle = (panel: Panel) => (): void =>
    session.state.view.panel === panel ? closePanel(session) : session.go.setPanel(panel);
  const isDisabled = !session.hasChanges;
  return inGroup(texts.groups.panels, [
    { id: "peers", title: texts.peers, keys: ["p"], isChosen: session.peersOpen, run: toggle("peers") },
    {
      id: "changes",
      title: texts.changes,
      keys: ["c"],
      isChosen: session.changesOpen,
      isDisabled,
      run: toggle("changes"),
    },
    ...TABS.filter((tab) => tab !== "changes").map((tab) => ({
      id: `changes-${tab}`,
      title: texts.tabs[tab],
      isDisabled,
      run: () => session.go.setPanel("changes", tab),
    })),
    {
      id: "sources",
      title: texts.sources,
      isDisabled: session.screen !== "",
      run: () => openPopover("sources"),
    },
    { id: "escape", title: texts.escape, keys: ["Escape"], run: () => escape(session) },
  ]);
}

/**
 * Closes the panel below the map if it has the focus. Otherwise does the first possible of these steps: closes the visible
 * details, closes this panel, leaves a problem, zooms out of the resources by one level, clears the search, leaves a group or a focus.
 */
function escape(session: Session): void {
  const { panel, query, focus, inside: groups } = session.state.view;
  const inside = session.mode === "resources" ? session.setting("inside") : "";
  if (panel !== "" && (hasFocus(panel) || !session.card)) closePanel(session);
  else if (session.card) session.go.closeTop();
  else if (session.openProblem !== "") session.go.openProblem("");
  else if (inside !== "") session.go.setSetting("inside", /^([^/]*)\//.exec(inside)?.[1] ?? "", "push");
  else if (query !== "" || session.mode !== "map") session.go.setQuery("");
  else session.go.leaveTo({ focus: groups.length > 0 ? focus : "", inside: groups.slice(0, -1) });
}
