/** The panes in which logs and terminals open, and their addresses. */
import { PANE_ACTIONS, type Target, type PaneAction } from "../../core/model/control";
import type { NodeCard } from "../../core/model/url";
import { HOST, CONTAINER } from "../../core/protocol/ids";

/** A pane with logs, a terminal, or the raw description of a container. */
export interface Pane {
  action: PaneAction;
  target: Target;
  /** The command for `exec`, with its arguments. If it is empty, the host starts the shell of the container's user. */
  command: readonly string[];
  /** For logs that a problem has opened. */
  problem?: ProblemPlace;
}

/** Where a log shows a problem. */
export interface ProblemPlace {
  /** Finds all its workloads. Empty for a message that belongs to no problem. */
  reference: string;
  /** The time of the quoted line, or the beginning of the problem, in RFC 3339. */
  time: string;
}

/** What the URL of a pane in its own window contains. */
export interface PaneLink {
  action: PaneAction;
  card: NodeCard;
  /** Number of the pane in the window that opened this window. 0 if the pane was not moved from another window. */
  moved: number;
}

const PANE = "#/pane/";

/**
 * The hash for a window that shows only one pane. It does not contain the command of a terminal, because otherwise a link on
 * any web page could run commands.
 */
export function formatPaneHash(pane: Pane, moved: number): string {
  const { kind, host, id } = pane.target;
  const card = {
    container: `containers~${id}${CONTAINER}`,
    process: `processes~${host};${id}`,
    host: `hosts~${host}${HOST}`,
    // Objects have no actions that open a pane.
    object: "",
  }[kind];
  return `${PANE}${pane.action}?${new URLSearchParams({ node: card, moved: String(moved) }).toString()}`;
}

/** Parses the hash of a window that shows only one pane. `null` if it is another hash. */
export function parsePaneHash(hash: string): PaneLink | null {
  if (!hash.startsWith(PANE)) return null;
  const [name = "", search = ""] = hash.slice(PANE.length).split("?");
  const action = PANE_ACTIONS.find((known) => known === name);
  const params = new URLSearchParams(search);
  const [topologyId = "", ...id] = (params.get("node") ?? "").split("~");
  if (!action || topologyId === "" || id.length === 0) return null;
  return { action, card: { topologyId, id: id.join("~") }, moved: Number(params.get("moved")) || 0 };
}

/** A unique key of the target. */
export function targetKey({ kind, host, id }: Target): string {
  return [kind, host, id].join(" ");
}
