/** How a node is doing: its state, its health and its restarts, and which of them are trouble. */
import { rowOf, stateOf } from "./collections";
import { formatDuration, plural } from "../format";
import type { NodeSummary } from "../protocol/protocol";

export interface Condition {
  text: string;
  /** `danger` if the container does not work, `warn` if somebody should have a look. Empty if all is well. */
  trouble: "" | "warn" | "danger";
}

const STATE = "docker_container_state_human";
const UPTIME = "docker_container_uptime";
const HEALTH = "docker_container_health";
const OOM_KILLED = "docker_container_oom_killed";
const RESTARTS = "docker_container_restart_count";
const HOST_UPTIME = "uptime";
const IMAGES = "images";

/** Metadata rows that {@link conditionsOf} shows. */
export const CONDITION_ROWS = [STATE, UPTIME, HEALTH, OOM_KILLED, RESTARTS, HOST_UPTIME, IMAGES, "state"];

/** The conditions of a container, a host or a collection. Other nodes have none. */
export function conditionsOf(node: Pick<NodeSummary, "metadata">): Condition[] {
  const value = (id: string): string => rowOf(node, id);
  const restarts = Number(value(RESTARTS)) || 0;
  const found: Condition[] = [
    { text: stateText(value(STATE), value(UPTIME)), trouble: troubleOfState(value(STATE)) },
    { text: value(HOST_UPTIME) && stateText("Up", value(HOST_UPTIME)), trouble: "" },
    { text: stateOf(node), trouble: value("trouble") === "" ? "" : "warn" },
    { text: value(HEALTH), trouble: value(HEALTH) === "unhealthy" ? "danger" : "" },
    { text: value(OOM_KILLED) && `out of memory: ${value(OOM_KILLED)}`, trouble: "danger" },
    { text: restarts > 0 ? plural(restarts, "restart", "restarts") : "", trouble: "warn" },
    { text: value(IMAGES), trouble: "" },
  ];
  return found.filter(({ text }) => text !== "");
}

function stateText(state: string, uptime: string): string {
  return uptime === "" ? state : `${state} for ${formatDuration(Number(uptime))}`;
}

/** An exit code other than 0 is trouble, because the program has failed. */
function troubleOfState(state: string): Condition["trouble"] {
  if (/^(dead|exited \((?!0\)))/i.test(state)) return "danger";
  return /^restarting/i.test(state) ? "warn" : "";
}
