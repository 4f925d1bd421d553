/** The controls of a node: actions such as restart, and their target, which is a container, process, host or Kubernetes object. */
import { rowOf, stateOf, workloadOf } from "./collections";
import { CONTAINER, HOST } from "../protocol/ids";
import { list, quantity, shownText, text, withId, type Fields } from "../protocol/parse";
import type { NodeDetail } from "../protocol/node-details";
import type { NodeSummary } from "../protocol/protocol";

export type TargetKind = "container" | "process" | "host" | "object";

/** A container, process, host or Kubernetes object that can be controlled. */
export interface Target {
  kind: TargetKind;
  /** ID of the peer on the target's host, or of a peer that reads the object. This peer carries out the actions. */
  host: string;
  hostName: string;
  /** ID of the container, process or object. For a host it is empty. */
  id: string;
  name: string;
  run: Run;
  /** For a workload: its running containers, or all if none runs. The other fields, except the name, are those of one of them. */
  replicas?: readonly Target[];
  /** For a workload: the only actions that apply to all its containers. */
  onlyActions?: readonly Action["id"][];
}

/** State and uptime of a container. They show whether the container was started, stopped or restarted. */
export interface Run {
  /** Empty for processes and hosts. For an object, see {@link stateOf}. */
  state: string;
  /** `null` if the container does not run. */
  uptimeSeconds: number | null;
}

/** The target of a node's actions. `null` if the node stands for several things, or for something outside the cluster. */
export function targetOf(topologyId: string, node: NodeSummary): Target | null {
  const { id, label: name, parents } = node;
  const parent = parents.find((entry) => entry.topologyId === "hosts" && entry.id.endsWith(HOST));
  const host = parent?.id.slice(0, -HOST.length) ?? "";
  const hostName = parent?.label ?? "";
  const run = runOf(node);
  const object = rowOf(node, "object_id");
  if (object !== "")
    return { kind: "object", host: rowOf(node, "object_peer"), hostName, id: object, name, run };
  if (topologyId === "hosts" && id.endsWith(HOST))
    return { kind: "host", host: id.slice(0, -HOST.length), hostName: name, id: "", name, run };
  if (host === "" || node.pseudo) return null;
  if (topologyId === "containers" && id.endsWith(CONTAINER))
    return { kind: "container", host, hostName, id: id.slice(0, -CONTAINER.length), name, run };
  const pid = id.slice(host.length + 1);
  return topologyId === "processes" && id.startsWith(`${host};`) && /^\d+$/.test(pid)
    ? { kind: "process", host, hostName, id: pid, name, run }
    : null;
}

/** The target for the logs and controls of all containers of a workload. `null` for other nodes, and if it has no containers. */
export function replicasOf(topologyId: string, node: NodeDetail): Target | null {
  const children = topologyId === "workloads" ? node.children : [];
  const containers = children.find((group) => group.topologyId === "containers")?.nodes ?? [];
  const replicas = containers.flatMap((container) => targetOf("containers", container) ?? []);
  const running = replicas.filter(({ run }) => run.uptimeSeconds !== null);
  const lead = running[0] ?? replicas[0];
  if (!lead) return null;
  // Kubernetes and Swarm start and stop their containers themselves. Containers that only share an image are no replicas.
  const isOrchestrated = containers.some((it) => workloadOf(it) ?? rowOf(it, "swarm_service"));
  const areReplicas = containers.length === 1 || containers.every((it) => rowOf(it, "compose_service"));
  const onlyActions: Action["id"][] =
    areReplicas && !isOrchestrated ? ["logs", "start", "stop", "restart"] : ["logs"];
  return { ...lead, name: node.label, replicas: running.length > 0 ? running : replicas, onlyActions };
}

function runOf(node: NodeSummary): Run {
  return {
    state: rowOf(node, "docker_container_state_human") || stateOf(node),
    uptimeSeconds: quantity(rowOf(node, "docker_container_uptime")),
  };
}

/** The desired replicas of a workload, from its state: 3 for `2 of 3 ready`. `null` if the state has no such number. */
export function desiredReplicas({ run }: Target): number | null {
  return quantity(/ of (\d+) ready$/.exec(run.state)?.[1]);
}

/**
 * Whether a change of a container is complete. `before` is the run of the container when the change began, and `now` is the current
 * run. A container that restarts can be stopped for a moment. So a restart is complete only when the uptime is shorter than before.
 */
export function isComplete(change: Change, before: Run, now: Run): boolean {
  if (change !== "restart") return now.state !== before.state;
  return now.uptimeSeconds !== null && now.uptimeSeconds < (before.uptimeSeconds ?? 0);
}

/** Actions that open a pane. */
export const PANE_ACTIONS = ["logs", "exec", "attach", "inspect", "shell"] as const;
export type PaneAction = (typeof PANE_ACTIONS)[number];

/** Actions that change something. */
export const CHANGES = [
  "start",
  "stop",
  "restart",
  "pause",
  "unpause",
  "kill",
  "remove",
  "signal",
  "scale",
  "delete",
] as const;
export type Change = (typeof CHANGES)[number];

export interface Action {
  id: PaneAction | Change;
  label: string;
  isAllowed: boolean;
  /** Why the action is not allowed. */
  reason: string;
  needsConfirmation: boolean;
  /**
   * Start time of a process in clock ticks since the host was booted. The page sends it with a signal, so that the signal never
   * reaches a newer process with the same number.
   */
  started: string;
}

export function isPaneAction(id: Action["id"]): id is PaneAction {
  return PANE_ACTIONS.some((known) => known === id);
}

/** Parses the response of `…/actions`. Actions that this page does not know are left out. */
export function parseActions(raw: unknown): Action[] {
  const parse = withId("id", (f: Fields<"Action">, id): Action | null => {
    const known = [...PANE_ACTIONS, ...CHANGES].find((action) => action === id);
    if (!known) return null;
    return {
      id: known,
      label: shownText(f.label) || known,
      isAllowed: f.isAllowed === true,
      reason: shownText(f.reason),
      needsConfirmation: f.needsConfirmation === true,
      started: text(f.started),
    };
  });
  return list(raw, parse);
}

/** The reasons why actions are not allowed, each with the labels of all its actions. */
export function refusals(actions: readonly Action[]): { reason: string; labels: string[] }[] {
  const forbidden = actions.filter((action) => !action.isAllowed && action.reason !== "");
  return [...new Set(forbidden.map((action) => action.reason))].map((reason) => ({
    reason,
    labels: forbidden.filter((action) => action.reason === reason).map((action) => action.label),
  }));
}

/** Splits a command into words. Spaces in quotes do not end a word. A backslash removes the special meaning of the next character. */
export function splitCommand(line: string): string[] {
  const words: string[] = [];
  let word: string | null = null;
  let quote = "";
  for (let i = 0; i < line.length; i++) {
    const char = line[i] ?? "";
    if (char === "\\" && quote !== "'") word = (word ?? "") + (line[++i] ?? "");
    else if (char === quote) quote = "";
    else if (quote === "" && (char === "'" || char === '"')) [quote, word] = [char, word ?? ""];
    else if (quote !== "" || !/\s/.test(char)) word = (word ?? "") + char;
    else if (word !== null) {
      words.push(word);
      word = null;
    }
  }
  return word === null ? words : [...words, word];
}
