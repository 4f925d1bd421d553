/** The mock peer's responses to the queries about the history: `api/changes`, `api/ports` and `api/unused`. */
import { sendJson } from "./mock-json.mjs";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
const MIB = 1024 * 1024;

export class MockChanges {
  constructor(peer) {
    this.peer = peer;
    /** Whether the peer has the capability `changes`. */
    this.isOn = false;
    /** The rows of the responses, without their `nodes`. */
    this.rows = { changes: [], missing: [], ports: [], unused: [] };
    this.knownForMs = 40 * DAY;
    /** Further fields of each response. */
    this.envelope = { omitted: 0, hosts: 1, silentHosts: [], problems: [] };
    /** If this is not empty, each query fails with this text. */
    this.error = "";
    /** The path and the query of each query. */
    this.asked = [];
  }

  /** Returns whether the request was a query. */
  respond(request, response, url, path) {
    const kind = /^api\/(changes|ports|unused)$/.exec(path)?.[1];
    if (!kind || !this.isOn) return false;
    this.asked.push(path + url.search);
    const body = this.error === "" ? this.report(kind, url.searchParams) : { error: this.error };
    sendJson(request, response, this.error === "" ? 200 : 503, body);
    return true;
  }

  report(kind, params) {
    const key = params.get("only") === "missing" ? "missing" : kind;
    const [, count, unit] = /^(\d+)([mhd])$/.exec(params.get("since")) ?? [];
    const since = this.ago(count * { m: MINUTE, h: HOUR, d: DAY }[unit] || 0);
    const isWanted = ({ at, relation }) =>
      at >= since && (params.get("only") !== "new-outside" || relation?.server.kind === "outside");
    const rows = this.rows[key].filter((row) => key !== "changes" || isWanted(row));
    const nodes = this.peer.view(params.get("topology"));
    return {
      time: this.ago(0),
      knownSince: this.ago(this.knownForMs),
      ...this.envelope,
      ...(key === "unused" && { memoryBytes: rows.reduce((sum, row) => sum + row.memoryBytes, 0) }),
      [key]: rows.map((row) => ({ ...row, nodes: nodesOf(row, nodes) })),
    };
  }

  ago(ms) {
    return new Date(this.peer.now() - ms).toISOString();
  }

  /** The end for the name of a container. A name with a dot is outside the cluster. */
  end(name) {
    if (name.includes(".")) return { kind: "outside", name };
    return { kind: "container", name, host: this.peer.byName(name)?.labelMinor ?? "tokyo" };
  }

  relation(client, server, port, agoMs, more = {}) {
    return {
      client: this.end(client),
      server: this.end(server),
      protocol: "tcp",
      port,
      programs: ["node"],
      addresses: ["203.0.113.7"],
      firstSeen: this.ago(agoMs),
      lastSeen: this.ago(agoMs),
      connections: 12,
      bytesSent: 4096,
      bytesReceived: 81_920,
      hoursSeen: 1,
      ...more,
    };
  }

  /** Adds a history in which each query has a response. */
  fill() {
    const [client, web, api, redis] = ["client", "web", "api", "redis"];
    const change = (agoMs, kind, name, detail = "") => ({
      at: this.ago(agoMs),
      kind,
      subject: this.end(name),
      detail,
    });
    const connected = (agoMs, from, to, port, more) => ({
      ...change(agoMs, "relation-new", from),
      relation: this.relation(from, to, port, agoMs, more),
    });
    const user = (name, agoMs) => ({ client: this.end(name), connections: 1204, lastSeen: this.ago(agoMs) });
    const port = (name, program, number, reachable, published, users) => ({
      owner: this.end(name),
      program,
      protocol: "tcp",
      port: number,
      addresses: [reachable === "container" ? "127.0.0.1" : "0.0.0.0"],
      published,
      reachable,
      networks: ["backend"],
      users,
      moreUsers: 0,
      isNeedlesslyPublished: published.length > 0 && users.every(({ client }) => client.kind !== "outside"),
    });
    const unused = (name, listens, mebibytes) => ({
      subject: this.end(name),
      id: this.peer.byName(name).id.split(";")[0],
      name,
      image: this.peer.byName(name).rank,
      lastUsed: listens ? this.ago(12 * DAY) : null,
      listens,
      lastOutgoing: listens ? null : this.ago(MINUTE),
      memoryBytes: mebibytes * MIB,
    });
    this.isOn = true;
    this.rows = {
      changes: [
        connected(2 * MINUTE, api, "api.payments.example", 443),
        connected(3 * MINUTE, client, web, 80, { programs: ["curl"] }),
        change(4 * MINUTE, "container-created", client, "image alpine:3.22"),
        change(14 * MINUTE, "container-replaced", web, "image nginx:1.26 → nginx:1.27"),
        change(35 * MINUTE, "container-gone", "old-job"),
        connected(2 * HOUR, web, "198.51.100.23", 123, {
          protocol: "udp",
          programs: ["ntpd"],
          addresses: ["198.51.100.23"],
        }),
        connected(5 * HOUR, api, "telemetry.example.net", 8443, { programs: ["wget"] }),
        change(3 * DAY, "container-restarted", redis),
      ],
      missing: [
        {
          ...this.relation(web, redis, 6379, 25 * MINUTE, { programs: ["nginx"], hoursSeen: 166 }),
          hours: 168,
        },
      ],
      ports: [
        port(
          web,
          "nginx",
          80,
          "network",
          ["0.0.0.0:8080"],
          [user("192.0.2.44", MINUTE), user(client, 3 * MINUTE)],
        ),
        port(api, "node", 3000, "container-networks", [], [user(web, 5000)]),
        port(api, "node", 9229, "container", [], []),
        port(redis, "redis-server", 6379, "network", ["0.0.0.0:6379"], [user(api, 2 * HOUR)]),
      ],
      unused: [unused(client, false, 24), unused(redis, true, 488)],
    };
  }
}

function nodesOf(row, nodes) {
  const ids = (end) => nodes.filter(({ label }) => label === end?.name).map(({ id }) => id);
  const { client, server } = row.relation ?? row;
  return { subject: ids(row.subject ?? row.owner), client: ids(client), server: ids(server) };
}
