/** Commands for the map, its metrics and the selected node. */
import type { MetricChoice } from "../metrics/metrics";
import { HOP_CHOICES, LINE_MODES } from "../model/url";
import { metricIdOf, resourceOf } from "../resources/usage";
import type { Session } from "../session";
import { groupingName } from "../overview/grouping-name";
import { viewStrings } from "../views/strings";
import { inGroup, type Command, type CommandContext } from "./command";
import { commandStrings as texts } from "./strings";

export function mapCommands({ session, map }: CommandContext): Command[] {
  const commands = inGroup(texts.groups.map, [
    { id: "fit", title: viewStrings.fit, words: "fit zoom", keys: ["f"], run: () => map?.viewpoint.fit() },
    { id: "zoom-in", title: viewStrings.zoomIn, keys: ["+", "="], run: () => map?.viewpoint.zoomBy(1) },
    { id: "zoom-out", title: viewStrings.zoomOut, keys: ["-"], run: () => map?.viewpoint.zoomBy(-1) },
    {
      id: "tidy",
      title: viewStrings.tidy,
      words: "arrange fold stacks",
      keys: ["a"],
      run: () => map?.tidy(),
    },
    { id: "lines-next", title: texts.nextLines, keys: ["l"], run: () => session.go.nextLineMode() },
    ...LINE_MODES.map((lines) => ({
      id: `lines-${lines}`,
      title: texts.lines(viewStrings.lines[lines]),
      isChosen: session.lines === lines,
      run: () => session.go.setLineMode(lines),
    })),
  ]);
  return commands.map((command) => ({ ...command, isDisabled: session.mode !== "map" }));
}

export function groupingCommands({ session }: CommandContext): Command[] {
  return session.groupings.map((grouping) => ({
    id: `grouping-${grouping}`,
    title: texts.grouping(groupingName(grouping)),
    group: texts.groups.map,
    words: "group",
    isChosen: session.grouping === grouping,
    isDisabled: session.mode !== "map",
    run: () => session.go.setGrouping(grouping),
  }));
}

/** `<`, `>` and `q` are the keys of Weave Scope. */
export function metricCommands({ session }: CommandContext): Command[] {
  const { metrics, at } = metricsOf(session);
  const choose = (index: number) => (): void =>
    session.go.setMetric(metrics.at(index % metrics.length)?.id ?? "");
  const commands = inGroup(texts.groups.metrics, [
    ...metrics.map(({ id, label }, i) => ({
      id: `metric-${id}`,
      title: texts.metric(label),
      isChosen: i === at,
      run: choose(i),
    })),
    { id: "previous-metric", title: texts.previousMetric, keys: ["<"], run: choose(Math.max(at, 0) - 1) },
    { id: "next-metric", title: texts.nextMetric, keys: [">"], run: choose(at + 1) },
    { id: "no-metric", title: texts.noMetric, keys: ["q"], run: () => session.go.setMetric("") },
  ]);
  return commands.map((command) => ({ ...command, isDisabled: session.mode === "table" }));
}

/** The metrics that the view can show, and the index of the shown one. The resources view always shows CPU or memory. */
function metricsOf({ mode, metrics, state }: Session): { metrics: readonly MetricChoice[]; at: number } {
  const { metricId } = state.view;
  if (mode !== "resources") return { metrics, at: metrics.findIndex(({ id }) => id === metricId) };
  const resources = ["cpu", "memory"] as const;
  return {
    metrics: resources.map((one) => ({ id: metricIdOf(one, metrics), label: texts.resources[one] })),
    at: resources.indexOf(resourceOf(metricId)),
  };
}

export function selectionCommands({ session }: CommandContext): Command[] {
  const id = session.standInOf(session.selected ?? "");
  const { card } = session;
  const isDisabled = session.selected === null || session.mode !== "map";
  return inGroup(texts.groups.selection, [
    {
      id: "details",
      title: texts.details,
      keys: ["d"],
      isDisabled: !session.card,
      run: () => document.getElementById("details")?.focus(),
    },
    {
      id: "focus",
      title: viewStrings.focusHint,
      words: "focus",
      keys: ["z"],
      isDisabled: !card || !("id" in card),
      run: () => card && "id" in card && session.go.focusOn(card),
    },
    ...HOP_CHOICES.map((hops) => ({
      id: `hops-${hops}`,
      title: texts.hops(viewStrings.hops(hops)),
      isChosen: session.hops === hops && session.pathTo === "",
      isDisabled,
      run: () => session.go.highlight({ hops, pathTo: "" }),
    })),
    { id: "path", title: viewStrings.pathTo, isDisabled, run: () => (session.isChoosingPath = true) },
    {
      id: "unfold",
      title: viewStrings.openStack(session.mapNodes.get(id)?.label ?? ""),
      isDisabled: isDisabled || !session.isStack(id),
      run: () => session.go.openStack(id),
    },
  ]);
}
