/** Which rows and boxes a search highlights. The peer searches the current topology, whose nodes can be hosts, containers or others. */
import type { NodeSummary } from "../../core/protocol/protocol";
import type { Usage } from "./usage";

export class Matches {
  /** Ids of the nodes that contain a found node. */
  private readonly holders = new Set<string>();

  /** `found` has ids of `nodes`. */
  constructor(
    private readonly found: ReadonlySet<string>,
    nodes: ReadonlyMap<string, NodeSummary>,
  ) {
    for (const id of found) for (const parent of nodes.get(id)?.parents ?? []) this.holders.add(parent.id);
  }

  /** Whether the search finds the node, or a group that it belongs to, such as its image. */
  finds({ id, kind, node }: Usage): boolean {
    const isFoundGroup = ({ id, topologyId }: NodeSummary["parents"][number]): boolean =>
      topologyId.includes("-by-") && this.found.has(id);
    return this.found.has(id) || (kind === "container" && node.parents.some(isFoundGroup));
  }

  /** Whether the search finds the node, something in it, or something around it. Everything else is pale. */
  concerns(usage: Usage): boolean {
    const isInFound = usage.node.parents.some(({ id }) => this.found.has(id));
    const isOfFoundHost = usage.kind === "outside" && this.found.has(usage.node.id);
    const holds = this.holders.has(usage.id) || usage.parts.some((part) => this.concerns(part));
    return this.found.has(usage.id) || isInFound || isOfFoundHost || holds;
  }
}
