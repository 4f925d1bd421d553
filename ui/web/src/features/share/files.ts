/** Creates the file of each format, and saves it. */
import type { CommandContext } from "../commands/command";
import { saveFile } from "../../core/browser/download";
import { rfc3339 } from "../../core/times";
import { legendOf } from "../../map/metrics/legend";
import { fillOf } from "../../map/metrics/scale";
import { sentence } from "../../core/format";
import { nodeTraffic } from "../../core/model/node-traffic";
import { errorOf, optionsAt, pathUrl, type Options } from "../../core/net/api";
import { authorization } from "../../core/net/token";
import type { Session } from "../../core/session/session";
import { columnsOf, elapsedSince, nodeRows } from "../table/columns";
import { csvFile } from "../table/csv";
import { nameOf as nameOfPart } from "../../core/overview/overview";
import { viewStrings } from "../../core/view-strings";
import { fileName } from "../../core/browser/file-name";
import type { Format } from "./formats";
import { notice } from "../../core/kit/notice.svelte";
import { pictureOf, pngRatio, toPng, toSvg, type Picture } from "./picture";
import { shareStrings } from "./strings";
import { byName, connectionRows, nodesAndEdges } from "./view-data";

/** Names in a PNG with a smaller ratio are less than 9 pixels high. */
const READABLE_RATIO = 0.7;

export type Source = Pick<CommandContext, "session" | "map" | "theme">;

interface Export {
  name: string;
  content: Blob;
  /** What the user should know about the file. */
  warning?: string;
}

const EXPORTS: Readonly<Record<Format, (source: Source) => Export | Promise<Export>>> = {
  svg: (source) => ({
    name: nameOf(source.session, "svg"),
    content: new Blob([toSvg(picture(source))], { type: "image/svg+xml" }),
  }),
  png,
  nodes: ({ session }) => ({ name: nameOf(session, "csv"), content: csvFile(allColumns(session)) }),
  edges: ({ session }) => ({
    name: fileName(`${session.shown.view.topologyId}-edges`, "csv", shownMs(session)),
    content: csvFile(connectionRows(session.nodes, session.edgeStats)),
  }),
  view: ({ session }) => ({
    name: nameOf(session, "json"),
    content: new Blob([viewJson(session)], { type: "application/json" }),
  }),
  report: async ({ session }) => ({
    name: fileName("report", "json", shownMs(session)),
    content: await fetchFile("api/report", optionsAt({}, session.moment)),
  }),
};

/** Never throws. The notice tells the result. */
export async function save(format: Format, source: Source): Promise<void> {
  notice.show(shareStrings.saving, "busy");
  try {
    const { name, content, warning } = await EXPORTS[format](source);
    saveFile(name, content);
    notice.show(`${shareStrings.saved(name)} ${warning ?? ""}`, warning ? "problem" : "done");
  } catch (error) {
    notice.show(shareStrings.notSaved(error instanceof Error ? sentence(error.message) : ""), "problem");
  }
}

async function png(source: Source): Promise<Export> {
  const whole = picture(source);
  const file = { name: nameOf(source.session, "png"), content: await toPng(whole) };
  return pngRatio(whole) < READABLE_RATIO ? { ...file, warning: shareStrings.pngReduced } : file;
}

function picture({ session, map, theme }: Source): Picture {
  const metric = session.metrics.find(({ id }) => id === session.shown.view.metricId);
  const centres = [...session.centres]
    .slice(0, 1)
    .map((id) => viewStrings.focusedOn(session.mapNodes.get(id)?.label));
  const caption = shareStrings.caption(
    [session.title, ...centres, ...session.shown.view.inside.map(nameOfPart)].join(" / "),
    session.filterQuery,
    metric?.label ?? "",
    shownMs(session),
  );
  const fill = fillOf(session.mapNodes.values(), session.shownMetricId);
  const legend = fill ? legendOf(fill) : [];
  const whole = map && pictureOf(map, theme.palette, caption, legend);
  if (!whole) throw new Error(shareStrings.noNodes);
  return whole;
}

function allColumns(session: Session): string[][] {
  const { nodes, graph, edgeStats, shown } = session;
  return nodeRows(byName(nodes), columnsOf(nodes.values(), edgeStats.size > 0), {
    graph,
    trafficOf: nodeTraffic(graph, edgeStats),
    elapsedMs: (receivedMs) => elapsedSince(receivedMs, shownMs(session), shown),
  });
}

function viewJson(session: Session): string {
  const view = {
    topology: session.shown.view.topologyId,
    time: rfc3339(shownMs(session)),
    options: optionsOf(session),
    search: session.filterQuery,
    ...nodesAndEdges(session.nodes, session.edgeStats),
  };
  return `${JSON.stringify(view, null, 2)}\n`;
}

/** The values of all options, also of those that the user has not changed. */
function optionsOf({ topology, shown }: Session): Options {
  const groups = topology?.options ?? [];
  return Object.fromEntries(groups.map(({ id, defaultValue }) => [id, shown.options[id] ?? defaultValue]));
}

/** A link would not send the token. Throws an error with the reason. */
async function fetchFile(path: string, parameters: Options): Promise<Blob> {
  const url = pathUrl(document.baseURI, path, parameters);
  const response = await fetch(url, { headers: authorization() }).catch(() => null);
  if (!response) throw new Error(shareStrings.unreachable);
  if (!response.ok) throw new Error((await errorOf(response)) || shareStrings.refused(response.status));
  // A blob has the origin of the page. With this type, the browser never runs its content.
  return new Blob([await response.blob()], { type: "application/octet-stream" });
}

function nameOf(session: Session, extension: string): string {
  return fileName(session.shown.view.topologyId, extension, shownMs(session));
}

/** The time of the nodes, by the peer's clock. */
function shownMs({ shown }: Session): number {
  return shown.pastMs ?? Date.now() + shown.clockOffsetMs;
}
