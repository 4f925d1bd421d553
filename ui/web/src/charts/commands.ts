/** The commands of the charts. */
import type { Command, CommandContext } from "../commands/command";
import { OpenCharts } from "./address";
import { chartStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  const charts = new OpenCharts(session);
  const group = chartStrings.title;
  const { card } = session;
  const { detail } = session.state;
  const node = "node" in detail ? detail.node : null;
  const toggles =
    card && node
      ? node.metrics.map(({ id: metricId, label }): Command => {
          const chart = { topologyId: card.topologyId, id: node.id, metricId };
          const title = chartStrings.chartOf(label, node.label);
          return {
            id: `chart-${metricId}`,
            title,
            group,
            isChosen: charts.has(chart),
            run: () => charts.toggle(chart),
          };
        })
      : [];
  const close = { id: "charts-close", title: chartStrings.closeAll, group, run: () => charts.closeAll() };
  return charts.list.length > 0 ? [...toggles, close] : toggles;
}
