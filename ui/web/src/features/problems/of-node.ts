/** Selects the problems for the details of a node. */
import { CONTAINER, HOST } from "../../core/protocol/ids";
import type { SymptomEndpoint, Problem } from "../../core/protocol/problems";
import { COLLECTION_VIEWS, type NodeSummary } from "../../core/protocol/protocol";
import { CollectionIndex } from "../../core/overview/collection-index";
import { partyOf } from "../../core/overview/problem-overlay";

/** The problems that the node or its workload causes or suffers from. A host also has those of its containers and programs. */
export function problemsOf(problems: readonly Problem[], topologyId: string, node: NodeSummary): Problem[] {
  const index = COLLECTION_VIEWS.includes(topologyId) && new CollectionIndex(new Map([[node.id, node]]));
  const ownName = partyOf(node).name;
  const isNode = (party: SymptomEndpoint): boolean =>
    index
      ? index.of(party).length > 0
      : party.name === ownName ||
        node.id === party.host + HOST ||
        [node, ...node.parents].some(({ id }) => id === party.container + CONTAINER);
  return problems.filter(
    ({ subject, affected, parties, edges }) =>
      [subject, ...affected].some((name) => isNode({ name, host: "", container: "" })) ||
      parties.some(isNode) ||
      edges.some(
        ({ client, server, destination }) =>
          isNode(client) || (index && index.servicesOf(server, destination).length > 0),
      ),
  );
}
