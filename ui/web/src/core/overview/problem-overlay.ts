/**
 * Puts problems on the map. A view has no node for a server that was stopped on request or removed, and no edge for connections that fail. This file
 * adds them, so the layout places them like all others.
 */
import { AFFECTED, type ChangeMarks } from "../model/change-marks";
import { workloadOf } from "../model/collections";
import { groupOf } from "../model/grouping";
import { CONTAINER, HOST, HOST_WORKLOAD, edgeKey } from "../protocol/ids";
import type { FailingEdge, SymptomEndpoint, Problem } from "../protocol/problems";
import { parseNode, COLLECTION_VIEWS, type NodeSummary, type Probe } from "../protocol/protocol";
import { CollectionIndex, mayHaveFailed, WITHOUT_STACK } from "./collection-index";

type Nodes = ReadonlyMap<string, NodeSummary>;

type Addition = Pick<NodeSummary, "troubles" | "warnings" | "adjacency">;

/** What the problems add to the nodes of a view. */
export interface ProblemOverlay {
  /** Pseudo nodes for the servers that the view lacks. */
  placeholders: Map<string, NodeSummary>;
  /** The further troubles, warnings and servers of nodes, by their ids. */
  additions: Map<string, Addition>;
  /** Why each edge fails, by {@link edgeKey}. */
  failures: Map<string, string>;
  /** The reference of the problem of each placeholder, and of each failing edge. `ids` has the placeholder, or both ends of the edge. */
  owners: { ids: string[]; reference: string }[];
}

/** A node of other views is a group, whose other members can be well. */
const VIEWS = ["containers", "processes", "hosts", ...COLLECTION_VIEWS];

/** Whether a container of the subject has ended. */
const hasEnded = ({ kindClass }: Problem): boolean => kindClass === "ended" || kindClass === "restarting";

/** Whether connections work, but their requests do not. The problem lists the clients, but no edges. */
const isDegraded = ({ kindClass }: Problem): boolean => kindClass === "degraded";

/** Whether an orchestrator cannot keep the subject running. */
const cannotRun = ({ kindClass }: Problem): boolean =>
  kindClass === "not-running" || kindClass === "restarting";

/** `NAMESPACE/NAME`, or `NAMESPACE@CLUSTER/NAME`. No address and no DNS name has this form. */
const OBJECT_NAME = /^[a-z0-9@-]+\/[a-z0-9.-]+$/;

/** The shapes of placeholders in the views that can show a Kubernetes object. */
const SHAPES: Readonly<Record<string, string>> = {
  containers: "hexagon",
  pods: "heptagon",
  workloads: "octagon",
  services: "octagon",
};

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
    // A problem can name a Kubernetes workload without a host.
    for (const key of new Set([`${host} ${name}`, ` ${name}`]))
      if (!byName.get(key)?.push(node.id)) byName.set(key, [node.id]);
    if (host !== "") hostNames.set(host, groupOf(node, "host"));
  }

  const outsiders = [...nodes.values()].filter(({ shape }) => shape === "cloud").map(({ id }) => id);
  const collections = COLLECTION_VIEWS.includes(topologyId) ? new CollectionIndex(nodes) : null;

  const find = (party: SymptomEndpoint, withReplicas = true): string[] => {
    const { name, host, container } = party;
    if (collections) return collections.of(party).map(({ id }) => id);
    if (topologyId === "hosts" && host !== "") return nodes.has(host + HOST) ? [host + HOST] : [];
    const named = withReplicas || container === "" ? (byName.get(`${host} ${name}`) ?? []) : [];
    return [...new Set([container + CONTAINER, ...named])].filter((id) => nodes.has(id));
  };
  /** Leaves out the replicas of the subject that do not have the problem. */
  const findAffected = (party: SymptomEndpoint, problem: Problem): string[] => {
    if (party.name !== problem.subject) return find(party);
    if (topologyId === "pods" && collections && (hasEnded(problem) || cannotRun(problem)))
      return collections
        .of(party)
        .filter(mayHaveFailed)
        .map(({ id }) => id);
    // Such a problem lists each container that has it.
    return find(party, !hasEnded(problem) && !isDegraded(problem));
  };
  const findOrAdd = (party: SymptomEndpoint, problem: Problem): string[] => {
    const found = findAffected(party, problem);
    const node =
      found.length === 0 && placeholderOf(party, hostNames.get(party.host) ?? "", problem.kind, topologyId);
    if (!node) return found;
    overlay.placeholders.set(node.id, node);
    overlay.owners.push({ ids: [node.id], reference: problem.reference });
    return [node.id];
  };
  /** Only critical problems add a placeholder for their subject. */
  const findTroubled = (party: SymptomEndpoint, problem: Problem): string[] => {
    const view = viewOf(party, problem);
    if (!collections && view !== topologyId) return [];
    const mayAdd = !collections || (view === "containers" && topologyId === "workloads");
    return problem.isCritical && mayAdd ? findOrAdd(party, problem) : findAffected(party, problem);
  };
  const findEnds = ({ client, server, destination }: FailingEdge, problem: Problem): [string[], string[]] => {
    const services = collections?.servicesOf(server, destination) ?? [];
    // The view of Services lacks a client that has no working connection.
    if (services.length > 0)
      return [client.container === "" ? find(client) : findOrAdd(client, problem), services];
    const sources = find(client);
    return [sources, sources.length > 0 ? findOrAdd(server, problem) : []];
  };
  const add = (id: string, list: keyof Addition, entry: string): void => {
    const addition = overlay.additions.get(id) ?? { troubles: [], warnings: [], adjacency: [] };
    addition[list].push(entry);
    overlay.additions.set(id, addition);
  };

  /** Marks the edges to each server that fails as a result. */
  const markEffects = ({ steps, explains, affected }: Problem): void => {
    const named = (name: string): string[] => find({ name, host: "", container: "" });
    const mark = (clients: string[], server: string): void => {
      const servers = new Set(named(server));
      for (const from of clients)
        for (const to of nodes.get(from)?.adjacency ?? [])
          if (servers.has(to) && !overlay.failures.has(edgeKey(from, to)))
            overlay.failures.set(edgeKey(from, to), AFFECTED);
    };
    steps.slice(1).forEach(({ name }, i) => mark(named(name), steps[i]?.name ?? ""));
    const clients = [...affected.flatMap(named), ...outsiders];
    for (const server of explains) if (affected.includes(server)) mark(clients, server);
  };

  for (const problem of problems) {
    const troubled = problem.parties.flatMap((party) => findTroubled(party, problem));
    for (const name of isDegraded(problem) ? problem.affected : [])
      for (const from of find({ name, host: "", container: "" }))
        for (const to of troubled)
          if (nodes.get(from)?.adjacency.includes(to)) overlay.failures.set(edgeKey(from, to), problem.kind);
    for (const edge of problem.edges) {
      const { server, failure } = edge;
      const [sources, targets] = findEnds(edge, problem);
      if (server.name === problem.subject && (topologyId !== "hosts" || server.host === ""))
        troubled.push(...targets);
      const pairs = sources.flatMap((from) =>
        targets.filter((to) => to !== from).map((to) => ({ from, to })),
      );
      for (const { from, to } of pairs.slice(0, EDGES_MAX)) {
        if (overlay.failures.has(edgeKey(from, to))) continue;
        add(from, "adjacency", to);
        overlay.failures.set(edgeKey(from, to), inWords(failure));
        overlay.owners.push({ ids: [from, to], reference: problem.reference });
      }
    }
    if (problem.isCritical && topologyId !== "hosts") markEffects(problem);
    const list = problem.isCritical ? "troubles" : "warnings";
    for (const id of troubled) add(id, list, inWords(problem.kind));
    // A host also shows the problems of its workloads.
    if (topologyId === "hosts" && troubled.length === 0)
      for (const id of problem.parties.flatMap((party) => find(party)))
        add(id, list, `${problem.subject}: ${inWords(problem.kind)}`);
  }
  return overlay;
}

/** The nodes with the overlay. All nodes that it does not change stay the same objects. */
export function withOverlay(nodes: Nodes, overlay: ProblemOverlay | null): Nodes {
  if (!overlay) return nodes;
  const all = new Map(nodes);
  for (const [id, node] of overlay.placeholders) all.set(id, node);
  for (const [id, { troubles, warnings, adjacency }] of overlay.additions) {
    const node = all.get(id);
    if (!node) continue;
    all.set(id, {
      ...node,
      troubles: [...new Set([...troubles, ...node.troubles])],
      warnings: [...new Set(warnings)],
      adjacency: [...new Set([...node.adjacency, ...adjacency])],
    });
  }
  return all;
}

/** Adds the failing edges to the marks. */
export function withFailures(marks: ChangeMarks | null, overlay: ProblemOverlay | null): ChangeMarks | null {
  if (!overlay || overlay.failures.size === 0) return marks;
  const edges = new Map(marks?.edges);
  for (const key of overlay.failures.keys()) edges.set(key, "missing");
  return { nodes: marks?.nodes ?? new Map(), edges, reasons: overlay.failures };
}

const inWords = (kind: string): string => kind.replaceAll("-", " ");

/** The view whose nodes are such parties. Empty outside the cluster. */
function viewOf({ name, host, container }: SymptomEndpoint, problem: Problem): string {
  if (cannotRun(problem) && OBJECT_NAME.test(name)) return "containers";
  if (host === "") return "";
  return container !== "" ? "containers" : name.includes("/") ? "processes" : "hosts";
}

/** The name that problems use for a node. Replicas that are not of Compose, Swarm or Kubernetes are found only by their container ID. */
export function partyOf(node: NodeSummary): Pick<SymptomEndpoint, "host" | "name"> {
  const host = node.parents.find(({ topologyId }) => topologyId === "hosts");
  if (!host) return { host: "", name: node.label };
  const project = groupOf(node, "project");
  const service = node.metadata.find(({ id }) => id === "swarm_service" || id === "compose_service");
  const workload = workloadOf(node)?.label ?? service?.value.replace(`${project}_`, "");
  const name = workload ? `${project || WITHOUT_STACK}/${workload}` : `${host.label}/${node.label}`;
  return { host: host.id.slice(0, -HOST.length), name };
}

/** It is in the box of the server and has its name, so the layout gives it the place that the server had. */
function placeholderOf(
  { name, host, container }: SymptomEndpoint,
  hostName: string,
  kind: string,
  topologyId: string,
): NodeSummary | null {
  const isService = kind === "no-endpoints" && host === "";
  const shape = isService && topologyId in SHAPES ? "pentagon" : SHAPES[topologyId];
  if (host === "" && !(shape && OBJECT_NAME.test(name)))
    return parseNode({ id: `problem:${name}`, label: name, shape: "cloud", pseudo: true });
  const [prefix = "", ...rest] = name.split("/");
  const isProgram = container === "" && (prefix === hostName || !shape);
  // A workload has one placeholder for all its containers and hosts.
  const isShared = host === "" || topologyId === "workloads" || topologyId === "services";
  return parseNode({
    id: container === "" || isShared ? `problem:${name}` : container + CONTAINER,
    label: rest.join("/") || name,
    labelMinor: isShared ? "" : hostName,
    shape: isProgram ? "square" : container.startsWith(HOST_WORKLOAD) ? "octagon" : (shape ?? "hexagon"),
    pseudo: true,
    metadata: prefix === hostName ? [] : [{ id: "compose_project", label: "Project", value: prefix }],
    parents: isShared ? [] : [{ id: host + HOST, label: hostName, topologyId: "hosts" }],
  });
}
