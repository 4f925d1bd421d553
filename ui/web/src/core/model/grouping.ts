/** The ways to group the nodes of the map into boxes, for example by project or by host. */
import type { NodeSummary } from "../protocol/protocol";
import { each, type Steps } from "../steps";

/** A name from {@link GROUPINGS}, or `label:` and the name of a container's label. */
export type Grouping = string;

/** `project` is a project of Docker Compose, a stack of Swarm, or a namespace of Kubernetes. */
export const GROUPINGS = ["project", "host", "network", "image", "none"] as const;

export const DEFAULT_GROUPING: Grouping = "project";

const LABEL = "label:";

/** Maximum number of labels to choose from. */
const LABELS_MAX = 20;

const PROJECT_ROWS = ["kubernetes_namespace", "swarm_stack", "compose_project"];

/** The title of the node's box. Empty if the node is in none. */
export function groupOf(node: NodeSummary, grouping: Grouping): string {
  const row = (id: string): string => node.metadata.find((entry) => entry.id === id)?.value ?? "";
  const parent = (topologyId: string): string =>
    node.parents.find((entry) => entry.topologyId === topologyId)?.label ?? "";
  if (grouping.startsWith(LABEL))
    return node.labels.find(({ name }) => LABEL + name === grouping)?.value ?? "";
  switch (grouping) {
    case "project":
      return PROJECT_ROWS.map(row).find((value) => value !== "") ?? "";
    case "host":
      return parent("hosts");
    case "network":
      return row("docker_container_networks").split(", ")[0] ?? "";
    case "image":
      return parent("containers-by-image");
    default:
      return "";
  }
}

/** The groupings for which at least one node has a group. A label is only offered if some nodes share its value. */
export function* groupingChoices(nodes: ReadonlyMap<string, NodeSummary>): Steps<Grouping[]> {
  const all = [...nodes.values()];
  const usable = GROUPINGS.filter(
    (grouping) => grouping === "none" || all.some((node) => groupOf(node, grouping) !== ""),
  );
  const values = new Map<string, { nodes: number; different: Set<string> }>();
  yield* each(all, (node) => {
    for (const { name, value } of node.labels) {
      const entry = values.get(name) ?? { nodes: 0, different: new Set<string>() };
      entry.nodes += 1;
      entry.different.add(value);
      values.set(name, entry);
    }
  });
  const labels = [...values]
    .filter(([, entry]) => entry.different.size > 1 && entry.different.size <= entry.nodes / 2)
    .sort(([a, one], [b, other]) => other.nodes - one.nodes || (a < b ? -1 : 1))
    .map(([name]) => LABEL + name);
  return [...usable, ...labels.slice(0, LABELS_MAX)];
}

/** The name of the label by which nodes are grouped. Empty if they are grouped by something else. */
export function labelOfGrouping(grouping: Grouping): string {
  return grouping.startsWith(LABEL) ? grouping.slice(LABEL.length) : "";
}

/** Whether a node is a container of a service of Compose or Swarm. */
export function isOfService({ metadata }: NodeSummary): boolean {
  return metadata.some(({ id }) => id === "compose_service" || id === "swarm_service");
}
