/**
 * Puts problems on the map. A view has no node for a server that is stopped or removed, and no edge for connections that fail. This file
 * adds them, so the layout places them like all others.
 */
import { edgeKey } from "../layout/geometry";
import type { ChangeMarks } from "../model/change-marks";
import { groupOf } from "../model/grouping";
import { CONTAINER, HOST } from "../model/pane";
import type { Party, Problem } from "../model/problems";
import { parseNode, type NodeSummary, type Probe } from "../model/protocol";

type Nodes = ReadonlyMap<string, NodeSummary>;

/** What the problems add to the nodes of a view. */
export interface ProblemOverlay {
  /** Pseudo nodes for the servers that the view lacks. */
  placeholders: Map<string, NodeSummary>;
  /** The further troubles and servers of nodes, by their ids. */
  additions: Map<string, Pick<NodeSummary, "troubles" | "adjacency">>;
  /** Why each edge fails, by {@link edgeKey}. */
  failures: Map<string, string>;
  /** The problem of each placeholder, and of each failing edge. `ids` has the placeholder, or both ends of the edge. */
  owners: { ids: string[]; problemId: string }[];
}

/** A node of other views is a group, whose other members can be well. */
const VIEWS = ["containers", "processes", "hosts"];

/** With these kinds, the problem lists each container that has it. The other replicas on the map are not the cause. */
const OF_ONE_REPLICA = ["out-of-memory", "stopped", "crashed", "crash-loop", "removed", "failing", "slow"];

/** Maximum number of edges on the map for one failing edge. Both its ends can have many replicas. */
const EDGES_MAX = 64;

/** `null` if there is nothing to add. */
export function overlayOf(
  problems: readonly Problem[],
  topologyId: string,
  nodes: Nodes,
  probes: readonly Probe[] = [],
): ProblemOverlay | null {
  if (problems.length === 0 || !VIEWS.includes(topologyId)) return null;
  const overlay: ProblemOverlay = {
    placeholders: new Map(),
    additions: new Map(),
    failures: new Map(),
    owners: [],
  };
  const byName = new Map<string, string[]>();
  const hostNames = new Map(probes.map(({ id, hostname }) => [id, hostname]));
  for (const node of nodes.values()) {
    const { host, name } = partyOf(node);
    if (!byName.get(`${host} ${name}`)?.push(node.id)) byName.set(`${host} ${name}`, [node.id]);
    if (host !== "") hostNames.set(host, groupOf(node, "host"));
  }

  const find = ({ name, host, container }: Party, withReplicas = true): string[] => {
    if (topologyId === "hosts" && host !== "") return nodes.has(host + HOST) ? [host + HOST] : [];
    const named = withReplicas || container === "" ? (byName.get(`${host} ${name}`) ?? []) : [];
    return [...new Set([container + CONTAINER, ...named])].filter((id) => nodes.has(id));
  };
  const findOrAdd = (party: Party, problem: Problem): string[] => {
    const found = find(party, !(party.name === problem.subject && OF_ONE_REPLICA.includes(problem.kind)));
    const node = found.length === 0 && placeholderOf(party, hostNames.get(party.host) ?? "");
    if (!node) return found;
    overlay.placeholders.set(node.id, node);
    overlay.owners.push({ ids: [node.id], problemId: problem.id });
    return [node.id];
  };
  const add = (id: string, list: "troubles" | "adjacency", entry: string): void => {
    const addition = overlay.additions.get(id) ?? { troubles: [], adjacency: [] };
    addition[list].push(entry);
    overlay.additions.set(id, addition);
  };

  for (const problem of problems) {
    // A warning colours only the servers that clients cannot reach.
    const troubled = problem.parties
      .filter((party) => problem.isCritical && viewOf(party) === topologyId)
      .flatMap((party) => findOrAdd(party, problem));
    for (const { client, server, failure } of problem.edges) {
      const sources = find(client);
      const targets = sources.length > 0 ? findOrAdd(server, problem) : [];
      if (server.name === problem.subject && (topologyId !== "hosts" || server.host === ""))
        troubled.push(...targets);
      const pairs = sources.flatMap((from) =>
        targets.filter((to) => to !== from).map((to) => ({ from, to })),
      );
      for (const { from, to } of pairs.slice(0, EDGES_MAX)) {
        if (overlay.failures.has(edgeKey(from, to))) continue;
        add(from, "adjacency", to);
        overlay.failures.set(edgeKey(from, to), inWords(failure));
        overlay.owners.push({ ids: [from, to], problemId: problem.id });
      }
    }
    for (const id of troubled) add(id, "troubles", inWords(problem.kind));
  }
  return overlay;
}

/** The nodes with the overlay. All nodes that it does not change stay the same objects. */
export function withOverlay(nodes: Nodes, overlay: ProblemOverlay | null): Nodes {
  if (!overlay) return nodes;
  const all = new Map(nodes);
  for (const [id, node] of overlay.placeholders) all.set(id, node);
  for (const [id, { troubles, adjacency }] of overlay.additions) {
    const node = all.get(id);
    if (!node) continue;
    all.set(id, {
      ...node,
      troubles: [...new Set([...troubles, ...node.troubles])],
      adjacency: [...new Set([...node.adjacency, ...adjacency])],
    });
  }
  return all;
}

/** Adds the failing edges to the marks. They look like missing edges, and have a reason. */
export function withFailures(marks: ChangeMarks | null, overlay: ProblemOverlay | null): ChangeMarks | null {
  if (!overlay || overlay.failures.size === 0) return marks;
  const edges = new Map(marks?.edges);
  for (const key of overlay.failures.keys()) edges.set(key, "missing");
  return { nodes: marks?.nodes ?? new Map(), edges, reasons: overlay.failures };
}

const inWords = (kind: string): string => kind.replaceAll("-", " ");

/** The view whose nodes are such parties. Empty outside the cluster. */
function viewOf({ name, host, container }: Party): string {
  if (host === "") return "";
  return container !== "" ? "containers" : name.includes("/") ? "processes" : "hosts";
}

/** The name that problems use for a node. Replicas that are not of Compose or Swarm are found only by their container ID. */
function partyOf(node: NodeSummary): Pick<Party, "host" | "name"> {
  const host = node.parents.find(({ topologyId }) => topologyId === "hosts");
  if (!host) return { host: "", name: node.label };
  const project = groupOf(node, "project");
  const service = node.metadata.find(({ id }) => id === "swarm_service" || id === "compose_service");
  const name = service
    ? `${project}/${service.value.replace(`${project}_`, "")}`
    : `${host.label}/${node.label}`;
  return { host: host.id.slice(0, -HOST.length), name };
}

/** It is in the box of the server and has its name, so the layout gives it the place that the server had. */
function placeholderOf({ name, host, container }: Party, hostName: string): NodeSummary | null {
  if (host === "") return parseNode({ id: `problem:${name}`, label: name, shape: "cloud", pseudo: true });
  const [prefix = "", ...rest] = name.split("/");
  return parseNode({
    id: container === "" ? `problem:${name}` : container + CONTAINER,
    label: rest.join("/") || name,
    labelMinor: hostName,
    shape: container === "" ? "square" : "hexagon",
    pseudo: true,
    metadata: prefix === hostName ? [] : [{ id: "compose_project", label: "Project", value: prefix }],
    parents: [{ id: host + HOST, label: hostName, topologyId: "hosts" }],
  });
}
