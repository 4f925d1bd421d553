/** The history of the mock peer: a list of past maps, and the routes that show them. docs/reference/api.md describes the routes. */
import { sendJson } from "./mock-json.mjs";
import { LiveClient } from "./mock-live.mjs";
import { container, hostNode } from "./synthetic.mjs";

export const MINUTE_MS = 60_000;

/** Time between two stored samples. */
const SAMPLE_MS = 15_000;

const iso = (atMs) => new Date(atMs).toISOString();

export class MockHistory {
  /** Gives `mock` a history. */
  constructor(mock) {
    this.mock = mock;
    mock.history = this;
    /** The maps after each change, the oldest first. */
    this.states = [];
    /** The periods in which the peer did not record, as `[fromMs, toMs]`. */
    this.gaps = [];
    this.problem = null;
    /** The addresses of all requests that the history has responded. */
    this.requests = [];
    /** Each request for a map waits for the result of this function. It can return the message of an error. */
    this.beforeMap = () => undefined;
    /** The last map that was sent, by its position. */
    this.replays = new Map();
    this.lastReplay = 0;
  }

  /** Adds a state. `hosts` has the liveness of each host: `live`, `gone` or `unknown`. */
  record(atMs, containers, hosts = { tokyo: "live" }, changes = 1) {
    const staleOf = (host) =>
      ({ gone: { state: "gone", since: iso(atMs) }, unknown: { state: "unknown" } })[hosts[host]];
    const known = containers.filter(({ labelMinor }) => hosts[labelMinor] !== "unknown");
    this.states.push({
      atMs,
      changes,
      containers: known.map((node) => ({ ...node, stale: staleOf(node.labelMinor) })),
      hosts: Object.keys(hosts).map((name) => ({
        ...hostNode(name),
        ...(hosts[name] === "unknown" && { metadata: [] }),
        stale: staleOf(name),
      })),
    });
  }

  /** `undefined` if this time is not recorded. */
  stateAt(atMs) {
    const isInGap = this.gaps.some(([fromMs, toMs]) => fromMs <= atMs && atMs < toMs);
    return isInGap ? undefined : this.states.findLast((state) => state.atMs <= atMs);
  }

  /** The mock peer as it was at a time. It has no history itself, so it responds with its own nodes. */
  peerAt(atMs) {
    const { containers = [], hosts = [] } = this.stateAt(atMs) ?? {};
    const nodes = new Map(containers.map((node) => [node.id, withUptime(node, atMs)]));
    return Object.assign(Object.create(this.mock), { history: undefined, nodes, hosts, now: () => atMs });
  }

  /** Responds to a request that is about the past. Returns whether it was one. */
  async respond(request, response, url, path) {
    const params = url.searchParams;
    if (!path.startsWith("api/history") && !params.has("timestamp")) return false;
    this.requests.push(url);
    const send = (body, status = 200) => sendJson(request, response, status, body);
    if (path === "api/history") send(this.overview(params));
    else if (path.startsWith("api/history/metrics/")) send(this.metrics(params));
    else if (path === "api/history/map") {
      const error = await this.beforeMap();
      send(error ? { error } : this.map(params), error ? 500 : 200);
    } else await this.peerAt(Date.parse(params.get("timestamp"))).respond(request, response);
    return true;
  }

  overview(params) {
    const [fromMs, toMs] = [Date.parse(params.get("from")), Date.parse(params.get("to"))];
    const stepMs = 1000 * Number(params.get("step"));
    const changes = Array.from({ length: Math.ceil((toMs - fromMs) / stepMs) }, () => 0);
    for (const state of this.states)
      if (state.atMs >= fromMs && state.atMs < toMs)
        changes[Math.floor((state.atMs - fromMs) / stepMs)] += state.changes;
    return {
      from: iso(this.states[0].atMs),
      to: iso(this.mock.now()),
      now: iso(this.mock.now()),
      bytes: 12 * 2 ** 20,
      bytesMax: 256 * 2 ** 20,
      problem: this.problem,
      changeStore: null,
      activity: { from: iso(fromMs), stepSeconds: stepMs / 1000, changes },
      gaps: this.gaps.map(([from, to]) => ({ from: iso(from), to: iso(to) })),
    };
  }

  map(params) {
    const askedMs = Date.parse(params.get("timestamp"));
    const move = params.get("move");
    const change = {
      earlier: this.states.findLast(({ atMs }) => atMs < askedMs),
      later: this.states.find(({ atMs }) => atMs > askedMs),
    }[move];
    const atMs = change?.atMs ?? askedMs;
    const peer = this.peerAt(atMs);
    const unknown = peer.hosts.filter(({ stale }) => stale?.state === "unknown");
    return {
      ...this.difference(params.get("since"), peer.view(params.get("topology")), atMs),
      timestamp: iso(atMs),
      ...(move && !change && { atEnd: true }),
      recorded: this.stateAt(atMs) !== undefined,
      unknownHosts: unknown.map(({ label }) => ({ id: label, name: label })),
    };
  }

  /** A message of the live stream that leads from the map at the position `since` to `nodes`. A longer uptime is no change. */
  difference(since, nodes, atMs) {
    const last = this.replays.get(since);
    this.replays.delete(since);
    const client = last?.client ?? new LiveClient();
    const withoutUptime = (key, value) => (value?.dataType === "duration" ? undefined : value);
    const texts = new Map(nodes.map((node) => [node.id, JSON.stringify(node, withoutUptime)]));
    const position = `${(this.lastReplay += 1)}.1`;
    this.replays.set(position, { client, texts });
    const update = nodes.filter(({ id }) => last?.texts.get(id) !== texts.get(id));
    const remove = [...(last?.texts.keys() ?? [])].filter((id) => !texts.has(id));
    return { ...client.messageOf({ nodes: update, remove, reset: !last }, atMs), position };
  }

  metrics(params) {
    const fromMs = Date.parse(params.get("from")) || this.states[0].atMs;
    const toMs = Date.parse(params.get("to")) || this.mock.now();
    const stepMs = Math.max(SAMPLE_MS, (toMs - fromMs) / 500);
    const times = Array.from({ length: (toMs - fromMs) / stepMs }, (_, i) => fromMs + i * stepMs);
    const series = (id, mean) => ({
      id,
      samples: times
        .filter((atMs) => this.stateAt(atMs))
        .map((atMs) => ({
          date: iso(atMs),
          value: mean * (1 + 0.4 * Math.sin(atMs / 700_000) + 0.1 * Math.sin(atMs / 90_000)),
        })),
    });
    const metrics = [series("docker_cpu_total_usage", 30)];
    return { from: iso(fromMs), to: iso(toMs), metrics, problem: null };
  }
}

/** Containers with `startedMs` have run since then. */
function withUptime({ startedMs, ...node }, atMs) {
  if (startedMs === undefined) return node;
  const value = String(Math.floor((atMs - startedMs) / 1000));
  return {
    ...node,
    metadata: node.metadata.map((row) => (row.dataType === "duration" ? { ...row, value } : row)),
  };
}

/**
 * Gives a mock peer an hour with an incident, and returns the history and the times of its events. The peer was down from minute 44 to
 * minute 40 before now.
 */
export function recordIncident(mock) {
  const history = new MockHistory(mock);
  const nowMs = Math.floor(mock.now() / 1000) * 1000;
  const ago = (minutes) => nowMs - minutes * MINUTE_MS;
  const times = {
    start: ago(55),
    gap: ago(42),
    joined: ago(30),
    replaced: ago(20),
    cut: ago(15),
    killed: ago(10),
  };
  const make = (name, host, servers, { tag = "latest", startedMs = ago(120), ...more } = {}) => {
    const node = container(name, { host, adjacency: servers.map(({ id }) => id), ...more });
    const image = [
      { id: "docker_image_tag", label: "Image tag", value: tag, priority: 1 },
      { id: "docker_image_name", label: "Image name", value: name, priority: 2 },
    ];
    return { ...node, startedMs, metadata: [...image, ...node.metadata.slice(1)] };
  };
  const shop = ({ isReplaced, isCut }) => {
    const redis = make("redis", "osaka", []);
    const newer = { tag: "1.5", id: `${"5".repeat(64)};<container>`, startedMs: times.replaced };
    const api = make("api", "osaka", isCut ? [] : [redis], isReplaced ? newer : { tag: "1.4" });
    const web = make("web", "tokyo", [api]);
    const helper = isReplaced
      ? make("mailer", "tokyo", [redis], { startedMs: times.replaced })
      : make("cron", "tokyo", [redis]);
    return [make("client", "tokyo", [web]), web, api, redis, helper, make("backup", "kyoto", [redis])];
  };
  const hosts = (kyoto) => ({ tokyo: "live", osaka: "live", kyoto });
  history.record(times.start, shop({}), hosts("unknown"), 5);
  history.gaps.push([ago(44), ago(40)]);
  history.record(times.joined, shop({}), hosts("live"), 3);
  history.record(times.replaced, shop({ isReplaced: true }), hosts("live"), 12);
  history.record(times.cut, shop({ isReplaced: true, isCut: true }), hosts("live"));
  history.record(times.killed, shop({ isReplaced: true, isCut: true }), hosts("gone"), 2);
  const { nodes, hosts: liveHosts } = history.peerAt(nowMs);
  Object.assign(mock, { nodes, hosts: liveHosts });
  return { history, times };
}
