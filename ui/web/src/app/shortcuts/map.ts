/** Commands for the map, its metrics and the selected node. */
import { metricIdOf, resourceOf } from "../../features/resources/usage";
import type { Session } from "../../core/session/session";
import { viewStrings } from "../../core/view-strings";
import type { Command, CommandContext } from "../../features/commands/command";
import { commandStrings as texts } from "./strings";

export function mapCommands({ session, map }: CommandContext): Command[] {
  const commands: Command[] = [
    { title: viewStrings.fit, keys: ["f"], run: () => map?.viewpoint.fit() },
    { title: viewStrings.zoomIn, keys: ["+", "="], run: () => map?.viewpoint.zoomBy(1) },
    { title: viewStrings.zoomOut, keys: ["-"], run: () => map?.viewpoint.zoomBy(-1) },
    { title: viewStrings.tidy, keys: ["a"], run: () => map?.tidy() },
    { title: texts.nextLines, keys: ["l"], run: () => session.go.nextLineMode() },
  ];
  return commands.map((command) => ({ ...command, isDisabled: session.mode !== "map" }));
}

/** `<`, `>` and `q` are the keys of Weave Scope. */
export function metricCommands({ session }: CommandContext): Command[] {
  const { ids, at } = metricsOf(session);
  const choose = (index: number) => (): void => session.go.setMetric(ids.at(index % ids.length) ?? "");
  const commands: Command[] = [
    { title: texts.previousMetric, keys: ["<"], run: choose(Math.max(at, 0) - 1) },
    { title: texts.nextMetric, keys: [">"], run: choose(at + 1) },
    { title: texts.noMetric, keys: ["q"], run: () => session.go.setMetric("") },
  ];
  return commands.map((command) => ({ ...command, isDisabled: session.mode === "table" }));
}

/** The metrics that the view can show, and the index of the shown one. The resources view always shows CPU or memory. */
function metricsOf({ mode, metrics, state }: Session): { ids: string[]; at: number } {
  const { metricId } = state.view;
  const ids = metrics.map(({ id }) => id);
  if (mode !== "resources") return { ids, at: ids.indexOf(metricId) };
  const resources = ["cpu", "memory"] as const;
  return {
    ids: resources.map((one) => metricIdOf(one, metrics)),
    at: resources.indexOf(resourceOf(metricId)),
  };
}

export function selectionCommands({ session }: CommandContext): Command[] {
  const { card } = session;
  return [
    {
      title: texts.details,
      keys: ["d"],
      isDisabled: !card,
      run: () => document.getElementById("details")?.focus(),
    },
    {
      title: viewStrings.focusHint,
      keys: ["z"],
      isDisabled: !card || !("id" in card),
      run: () => card && "id" in card && session.go.focusOn(card),
    },
  ];
}
