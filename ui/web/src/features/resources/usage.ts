/** How much CPU or memory a host and its parts use. All CPU values are in cores, so hosts of different sizes can be compared. */
import type { NodeDetail } from "../../core/protocol/node-details";
import type { NodeSummary } from "../../core/protocol/protocol";

export type Resource = "cpu" | "memory";

/** `outside` is all that a host uses outside of its containers. */
export type UserKind = "host" | "container" | "outside" | "process";

export interface Usage {
  /** The id of the node. For `outside` it is the same as {@link OUTSIDE_ID}. */
  id: string;
  kind: UserKind;
  /** The node that uses the resource. For `outside` it is the host. */
  node: NodeSummary;
  /** In cores or bytes. `null` if there is no current value. */
  value: number | null;
  /** The size of a host, or the memory limit of a container. `null` if there is none. */
  capacity: number | null;
  /** Their sum can differ from `value` in both directions. */
  parts: Usage[];
}

export const OUTSIDE_ID = "outside";

const METRICS = {
  cpu: {
    host: "host_cpu_usage_percent",
    container: "docker_cpu_total_usage",
    process: "process_cpu_usage_percent",
  },
  memory: {
    host: "host_mem_usage_bytes",
    container: "docker_memory_usage",
    process: "process_memory_usage_bytes",
  },
} as const;

/** The resource that the metric in the address stands for. Memory is the default, because idle containers have some too. */
export function resourceOf(metricId: string): Resource {
  return Object.values<string>(METRICS.cpu).includes(metricId) ? "cpu" : "memory";
}

/** The metric for the address. It is one of `offered` if possible, so that the map shows the same resource. */
export function metricIdOf(resource: Resource, offered: readonly { id: string }[]): string {
  const ids = METRICS[resource];
  return Object.values(ids).find((id) => offered.some((one) => one.id === id)) ?? ids.container;
}

export function sumOf(parts: readonly Pick<Usage, "value">[]): number {
  return parts.reduce((sum, { value }) => sum + (value ?? 0), 0);
}

/** The usage of a host. It has parts only if `host` has the details, and these have values. */
export function usageOf(host: NodeSummary | NodeDetail, resource: Resource): Usage {
  const cpus = Number(host.metadata.find(({ id }) => id === "host_cpus")?.value) || 0;
  const memory = host.metrics.find(({ id }) => id === METRICS.memory.host)?.max ?? 0;
  const size = resource === "cpu" ? cpus : memory;
  const measure = (kind: keyof typeof METRICS.cpu, node: NodeSummary): Usage => {
    const metric = node.metrics.find(({ id }) => id === METRICS[resource][kind]);
    // The peer sends CPU usage in percent of all cores.
    const factor = resource === "cpu" ? cpus / 100 : 1;
    const value = metric && !metric.valueEmpty && size > 0 ? Math.max(0, metric.value * factor) : null;
    // A container without a limit has the memory of its host as maximum. The two are rounded differently.
    const limit = resource === "memory" && metric && metric.max < 0.99 * size ? metric.max : 0;
    return { id: node.id, kind, node, value, capacity: (kind === "host" ? size : limit) || null, parts: [] };
  };
  const whole = measure("host", host);
  const childrenIn = (topology: string): NodeSummary[] =>
    ("children" in host && host.children.find(({ topologyId }) => topologyId === topology)?.nodes) || [];
  // Stopped containers have no metrics.
  const containers = childrenIn("containers").filter(({ metrics }) => metrics.length > 0);
  const parts = partsOf(
    whole,
    containers.map((node) => measure("container", node)),
    childrenIn("processes").map((node) => measure("process", node)),
  );
  return { ...whole, parts };
}

/** The containers of a host with their processes, and then the rest. Services of systemd belong to the rest. */
function partsOf(host: Usage, containers: Usage[], processes: Usage[]): Usage[] {
  if (host.value === null || [...containers, ...processes].every(({ value }) => value === null)) return [];
  const value = Math.max(0, host.value - sumOf(containers));
  const outside: Usage = { ...host, id: OUTSIDE_ID, kind: "outside", value, capacity: null, parts: [] };
  const byId = new Map(containers.map((container) => [container.id, container]));
  for (const process of processes) {
    const parent = process.node.parents.find(({ topologyId }) => topologyId === "containers");
    (byId.get(parent?.id ?? "") ?? outside).parts.push(process);
  }
  return [...containers, outside];
}

/** The sum of the parts, if it is clearly larger than the whole. Rounding alone causes small differences. */
export function excessOf({ value, parts }: Usage): number | null {
  const sum = sumOf(parts);
  return value !== null && sum > 1.02 * value ? sum : null;
}
