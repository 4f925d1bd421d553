/** Finds the pods, workloads and Kubernetes Services that represent the endpoints of a problem. */
import { rowOf, stateOf, workloadOf } from "../model/collections";
import { groupOf } from "../model/grouping";
import { HOST } from "../protocol/ids";
import type { SymptomEndpoint } from "../protocol/problems";
import type { NodeSummary } from "../protocol/protocol";

const SERVICE = ";<service>";

/** Stands for the stack in the name of a Swarm service that has none. */
export const WITHOUT_STACK = "swarm";

export class CollectionIndex {
  /** The keys are `PROJECT/WORKLOAD`, `PEER/NAME` for a single container, and the addresses of Services. */
  private readonly nodes = new Map<string, NodeSummary[]>();

  constructor(nodes: ReadonlyMap<string, NodeSummary>) {
    for (const node of nodes.values()) {
      // The id of a single container's workload begins with its peer. That of a Swarm service has none.
      const place = groupOf(node, "project") || node.id.split("/")[0] || WITHOUT_STACK;
      const name = node.pseudo ? node.label : `${place}/${workloadOf(node)?.label ?? node.label}`;
      const addresses = node.id.endsWith(SERVICE) ? rowOf(node, "docker_container_ips").split(", ") : [];
      for (const key of [name, ...addresses.filter(Boolean)])
        if (!this.nodes.get(key)?.push(node)) this.nodes.set(key, [node]);
    }
  }

  /** The nodes with the name of a party. If the party has a host, the pods of other hosts are left out. */
  of({ name, host }: SymptomEndpoint): NodeSummary[] {
    const named = this.nodes.get(name) ?? this.nodes.get(name.replace(/^[^/]*/, host)) ?? [];
    const isOnHost = ({ parents }: NodeSummary): boolean =>
      parents.length === 0 || parents.some(({ id }) => id === host + HOST);
    return host === "" ? named : named.filter(isOnHost);
  }

  /** The ids of the Services that a client calls. A Service can have another name than its workload, so its address decides first. */
  servicesOf(server: SymptomEndpoint, destination: string): string[] {
    const address = destination.replace(/^\[|\]?:\d+$/g, "");
    return (this.nodes.get(address) ?? this.of(server))
      .map(({ id }) => id)
      .filter((id) => id.endsWith(SERVICE));
  }
}

/** Whether a pod has stopped working, now or earlier. The node of a pod does not list its containers, so their IDs cannot decide. */
export function mayHaveFailed(pod: NodeSummary): boolean {
  const restarts = Number(rowOf(pod, "docker_container_restart_count"));
  return restarts > 0 || !["Running", "Completed"].includes(stateOf(pod));
}
