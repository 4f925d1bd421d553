/** The status of a node as the map and the details show it: running or not, up to date or stale, single or group. */
import { rowOf, stateOf } from "./collections";
import { formatAge } from "../format";
import { timestamp } from "../protocol/parse";
import type { NodeSummary, Stale } from "../protocol/protocol";

export type RunState = "running" | "paused" | "stopped";

/** `danger` for trouble, `warn` for only warnings. The palette and `app.css` have colours with these names. */
export type Alert = "" | "warn" | "danger";

export interface NodeStatus {
  runState: RunState;
  /** The state of a node that does not run, such as `exited (1)`. Empty if it runs. */
  stateText: string;
  /** Set if all hosts that report the node are silent, or if its object is outdated. Then the page shows the last known state of the node. */
  stale: Stale["state"] | null;
  /** Time since the last contact with a host that reports the node, for example `3 min`. Empty if there is no such time. */
  age: string;
  /**
   * Second line of the label: what is wrong with the node, or else where it runs.
   * The state of a collection comes before its troubles, unless it looks normal.
   */
  minor: string;
  /** A line for tooltips: age, `labelMinor` and state. */
  subtitle: string;
  alert: Alert;
  /** Whether the node has an alert. */
  isInTrouble: boolean;
  /** Whether the node is drawn as a stack, because it represents several processes or containers. */
  stack: boolean;
}

const STATE_ROW = "docker_container_state_human";

/** Matches the states of running containers. Docker's own texts, for example "Up 2 hours", match too. */
const RUNNING = /^(running|restarting|up)\b/;

/** Matches the `labelMinor` of a group with a single member. */
const ONE_MEMBER = /^1 (process|container)$/;

/** Matches the states of collections that show no trouble. */
const WELL = /^((?:\d+ )?Running|\d+ endpoints?|(\d+) of \2 ready)$/;

type Subject = Pick<NodeSummary, "labelMinor" | "stack" | "metadata" | "stale" | "troubles" | "warnings">;

/** The status of a node. `nowMs` is by the peer's clock. */
export function statusOf(node: Subject, nowMs: number): NodeStatus {
  const state = (node.metadata.find((row) => row.id === STATE_ROW)?.value ?? "").trim().toLowerCase();
  const runState = runStateOf(state);
  const stateText = runState === "running" ? "" : state;
  const stale = staleOf(node);
  const isUnknown = stale?.state === "unknown";
  const age = stale && !isUnknown ? formatAge(nowMs - stale.sinceMs) : "";
  const troubles = stateOf(node) !== "" && !WELL.test(node.labelMinor) ? "" : alertText(node);
  const silence = isUnknown ? "unknown" : age && `${age} ago`;
  return {
    runState,
    stateText,
    stale: stale?.state ?? null,
    age,
    // The replicas of an outdated object still report their state.
    minor:
      (node.stale && silence) || troubles || stateText || (WELL.test(node.labelMinor) ? "" : node.labelMinor),
    subtitle: [silence, node.labelMinor, stateText].filter((part) => part !== "").join(" · "),
    alert: alertOf(node),
    isInTrouble: alertOf(node) !== "",
    stack: node.stack && !ONE_MEMBER.test(node.labelMinor),
  };
}

export function alertOf({ troubles, warnings }: Subject): Alert {
  return troubles.length > 0 ? "danger" : warnings.length > 0 ? "warn" : "";
}

/** The troubles of a node, or else its warnings. Empty if it has neither. */
export function alertText({ troubles, warnings }: Subject): string {
  return (troubles.length > 0 ? troubles : warnings).join(", ");
}

/** A workload or a Service is also stale while no peer can read it from its orchestrator. */
export function staleOf(node: Subject): Stale | null {
  const sinceMs = timestamp(rowOf(node, "stale_since"));
  return node.stale ?? (sinceMs === null ? null : { state: "suspect", sinceMs });
}

function runStateOf(state: string): RunState {
  if (/\bpaused\b/.test(state)) return "paused";
  return state === "" || RUNNING.test(state) ? "running" : "stopped";
}
