/**
 * A mock peer for what the real program cannot do without Docker or a long past: controls of containers, and the history. It serves
 * `dist` with the content security policy of a real peer. Its responses have the fields of a real peer, but few contents.
 */
import { createReadStream, existsSync, readFileSync } from "node:fs";
import { createServer, ServerResponse } from "node:http";
import { extname, join, normalize } from "node:path";
import { fileURLToPath } from "node:url";
import { WebSocketServer } from "ws";
import { MockChanges } from "./mock-changes.mjs";
import { MockControls, selectProtocol } from "./mock-controls.mjs";
import { sendJson } from "./mock-json.mjs";
import { LiveClient, unlessEmpty } from "./mock-live.mjs";
import { chain, hostNode } from "./synthetic.mjs";

const DIST = fileURLToPath(new URL("../dist/", import.meta.url));
/** The content security policy of a real peer. */
const POLICY = readFileSync(new URL("../../src/page.csp", import.meta.url), "utf8").trim();
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };

export class MockPeer {
  constructor() {
    this.nodes = new Map(chain().map((node) => [node.id, node]));
    this.hosts = [hostNode("tokyo")];
    /** The liveness of each peer, by the name of its host. This name is also the ID of the peer. */
    this.peers = { tokyo: "live" };
    /** See `mock-history.mjs`. Without it, the peer keeps no history. */
    this.history = undefined;
    /** How far the peer's clock is ahead of the browser's clock, in milliseconds. */
    this.clockOffsetMs = 0;
    /** Whether the search finds a node. The mock has no search language. */
    this.isMatch = (node, query) => node.label.includes(query);
    /** The open and the ended problems. */
    this.problems = [];
    this.clients = new Set();
    this.changes = new MockChanges(this);
    this.controls = new MockControls(this);
  }

  now() {
    return Date.now() + this.clockOffsetMs;
  }

  /** Starts the server and returns the address of the page. */
  async listen() {
    this.server = createServer((request, response) => void this.respond(request, response));
    const sockets = new WebSocketServer({ noServer: true, handleProtocols: selectProtocol });
    this.server.on("upgrade", async (request, socket, head) => {
      await this.controls.beforeSocket;
      const url = new URL(request.url, "http://mock");
      const path = url.pathname.slice(1);
      const refusal = this.controls.refusalOfSocket(request, path);
      if (refusal) return refuseSocket(request, socket, refusal);
      sockets.handleUpgrade(request, socket, head, (ws) =>
        path.startsWith("api/hosts/") ? this.controls.open(ws, url) : this.join(ws, url.searchParams),
      );
    });
    await new Promise((resolve) => this.server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${this.server.address().port}/`;
  }

  async stop() {
    const { terminals, readers } = this.controls;
    for (const { ws } of [...terminals, ...readers]) ws.terminate();
    for (const { socket } of this.clients) socket.terminate();
    this.server.closeAllConnections();
    await new Promise((resolve) => this.server.close(resolve));
  }

  /** Adds or replaces containers. */
  put(...nodes) {
    for (const node of nodes) this.nodes.set(node.id, node);
    this.send({ nodes });
  }

  remove(...ids) {
    for (const id of ids) this.nodes.delete(id);
    this.send({ remove: ids });
  }

  /** Changes the state of a container. With the state `Running`, its uptime starts at 0. */
  setState(node, state) {
    const values = {
      docker_container_state_human: state,
      docker_container_uptime: state === "Running" ? "0" : "",
    };
    const metadata = node.metadata.map((row) => ({ ...row, value: values[row.id] ?? row.value }));
    this.put({ ...node, metadata });
  }

  /** Changes the liveness of a host's peer and of all nodes on this host. */
  setLiveness(host, life, agoMs = 0) {
    this.peers[host] = life;
    const stale =
      life === "live" ? undefined : { state: life, since: new Date(this.now() - agoMs).toISOString() };
    const nodes = [...this.nodes.values()].filter((node) => node.labelMinor === host);
    this.put(...nodes.map((node) => ({ ...node, stale })));
  }

  byName(label) {
    return [...this.nodes.values()].find((node) => node.label === label);
  }

  send(diff) {
    for (const client of this.clients) if (client.topology === "containers") client.send(diff, this.now());
  }

  /** Sends the map to a new client. */
  join(socket, params) {
    const client = new LiveClient(params.get("topology"), socket);
    this.clients.add(client);
    socket.on("close", () => this.clients.delete(client));
    client.send({ nodes: this.view(client.topology), reset: true }, this.now());
  }

  view(topology) {
    return { hosts: this.hosts, containers: [...this.nodes.values()] }[topology] ?? [];
  }

  async respond(request, response) {
    const url = new URL(request.url, "http://mock");
    const path = url.pathname.slice(1);
    if (!/^api(\/|$)/.test(path)) return sendFile(response, path === "" ? "index.html" : path);
    for (const part of [this.controls, this.history, this.changes])
      if (await part?.respond(request, response, url, path)) return;
    const body = this.bodyOf(path.split("/").slice(1).map(decodeURIComponent), url.searchParams);
    sendJson(request, response, body ? 200 : 404, body ?? { error: `/${path} does not exist` });
  }

  /** The response for the parts of a path below `api`. `undefined` if the path does not exist. */
  bodyOf([route = "", first, second], params) {
    const time = new Date(this.now()).toISOString();
    if (route === "") return this.about(time);
    if (route === "probes")
      return Object.keys(this.peers)
        .filter(Boolean)
        .map((host) => probe(host, time));
    if (route === "containers") return this.meanings(params.get("name"));
    if (route === "problems") return { problems: this.problemsSince(params.get("since")) };
    if (route === "unwatched") return { total: 0, machines: [], command: "" };
    if (route === "search") return second === "fields" ? [] : this.search(this.view(first), params.get("q"));
    if (route === "edge") return this.edge(this.nodes.get(first), this.nodes.get(second), time);
    if (route === "topology") return first ? this.details(first, second, time) : this.topologies();
  }

  /** The problems that are open now. With a time, also those that have ended after it. */
  problemsSince(since) {
    const fromMs = since ? Date.parse(since) : this.now();
    return this.problems.filter(
      ({ since, until }) => Date.parse(since) <= this.now() && (!until || Date.parse(until) > fromMs),
    );
  }

  /** The containers with this ID, `HOST/NAME` or `PROJECT/SERVICE`. */
  meanings(name) {
    const named = [...this.nodes.values()].map(({ id, label, labelMinor: host, metadata = [] }) => {
      const value = (row) => metadata.find(({ id }) => id === row)?.value;
      const workload = value("compose_service") && `${value("compose_project")}/${value("compose_service")}`;
      const place = `${host}/${label}`;
      const names = { name: place, place, workload, subject: workload ?? place };
      return { id: id.split(";")[0], host, ...names, state: "running", isStale: false };
    });
    const containers = named.filter(({ id, place, workload }) => [id, place, workload].includes(name));
    return containers.length > 0 ? [{ name, containers }] : [];
  }

  about(time) {
    const count = (life) => Object.values(this.peers).filter((other) => other === life).length;
    return {
      id: "tokyo",
      version: "0.1.0",
      hostname: "tokyo",
      plugins: [],
      embedOrigins: [],
      capabilities: { changes: this.changes.isOn, historic_reports: this.history !== undefined },
      time,
      peers: { live: count("live"), suspect: count("suspect"), gone: count("gone") },
      openMesh: false,
      meshProblems: 0,
    };
  }

  search(nodes, query) {
    const found = nodes.filter((node) => this.isMatch(node, query));
    const matches = Object.fromEntries(found.map(({ id, label }) => [id, [`name: ${label}`]]));
    return { matches, hidden: nodes.length - found.length };
  }

  edge(source, target, time) {
    if (!target || !source?.adjacency.includes(target.id)) return undefined;
    const end = ({ id, label, labelMinor }) => ({ id, label, labelMinor });
    const traffic = { open: 3, sent: 1200, received: 53_000, confirmed: true, fading: false };
    const seen = { firstSeen: time, lastSeen: time, seenBy: ["sock_diag"] };
    return {
      topology: "containers",
      source: end(source),
      target: end(target),
      ...traffic,
      ...seen,
      counters: [],
      relations: [],
    };
  }

  topologies() {
    const topology = (id, name, rank, count) => {
      const stats = { node_count: count, nonpseudo_node_count: count, edge_count: 0, filtered_nodes: 0 };
      return { name, rank, hide_if_empty: false, url: `/api/topology/${id}`, options: [], stats };
    };
    const images = new Set([...this.nodes.values()].map(({ rank }) => rank));
    return [
      {
        ...topology("containers", "Containers", 2, this.nodes.size),
        sub_topologies: [topology("containers-by-image", "by image", 0, images.size)],
      },
      topology("hosts", "Hosts", 4, this.hosts.length),
    ];
  }

  details(topology, id, time) {
    const node = this.view(topology).find((one) => one.id === id);
    if (!node) return undefined;
    const metrics = node.metrics?.map((metric) => ({
      ...metric,
      samples: [{ date: time, value: metric.value }],
      first: time,
      last: time,
    }));
    const summary = { ...node, metrics, adjacency: unlessEmpty(node.adjacency), troubles: undefined };
    const clients = [...this.nodes.values()]
      .filter(({ adjacency }) => adjacency?.includes(id))
      .map(({ id: nodeId, label }) => ({ id: nodeId, nodeId, label, labelMinor: "", metadata: [] }));
    const incoming = { id: "incoming-connections", topologyId: topology, label: "Inbound", columns: [] };
    return {
      node: {
        ...summary,
        metadata: unlessEmpty(node.metadata),
        children: [],
        connections: [{ ...incoming, connections: clients }],
        ports: [],
      },
    };
  }
}

function probe(hostname, lastSeen) {
  const docker = { name: "docker", state: "ok", mode: "events", reason: "", cpuPercent: 0.1, lost: 0 };
  return { id: hostname, hostname, version: "0.1.0", lastSeen, sources: [docker] };
}

function refuseSocket(request, socket, { status, message }) {
  const response = new ServerResponse(request);
  response.assignSocket(socket);
  response.on("finish", () => socket.end());
  sendJson(request, response, status, { error: message });
}

function sendFile(response, path) {
  const full = join(DIST, normalize(path));
  if (!full.startsWith(DIST) || !existsSync(full)) return void response.writeHead(404).end();
  response.writeHead(200, {
    "content-type": TYPES[extname(full)] ?? "application/octet-stream",
    "content-security-policy": POLICY,
  });
  createReadStream(full).pipe(response);
}
