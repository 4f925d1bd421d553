/** The mock peer's responses to the queries about the history: `api/changes`. */
import { sendJson } from "./mock-json.mjs";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export class MockChanges {
  constructor(peer) {
    this.peer = peer;
    /** Whether the peer has the capability `changes`. */
    this.isOn = false;
    /** The rows of the responses, without their `nodes`. */
    this.rows = [];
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
    if (path !== "api/changes" || !this.isOn) return false;
    this.asked.push(path + url.search);
    const body = this.error === "" ? this.report(url.searchParams) : { error: this.error };
    sendJson(request, response, this.error === "" ? 200 : 503, body);
    return true;
  }

  report(params) {
    const [, count, unit] = /^(\d+)([mhd])$/.exec(params.get("since")) ?? [];
    const since = this.ago(count * { m: MINUTE, h: HOUR, d: DAY }[unit] || 0);
    const isWanted = ({ at, connection }) =>
      at >= since && (params.get("only") !== "new-outside" || connection?.server.kind === "outside");
    const rows = this.rows.filter(isWanted);
    const nodes = this.peer.view(params.get("topology"));
    return {
      time: this.ago(0),
      knownSince: this.ago(this.knownForMs),
      ...this.envelope,
      changes: rows.map((row) => ({ ...row, nodes: nodesOf(row, nodes) })),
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

  connection(client, server, port, more = {}) {
    return {
      client: this.end(client),
      server: this.end(server),
      protocol: "tcp",
      port,
      program: "node",
      address: "203.0.113.7",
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
      ...change(agoMs, "connection-new", from),
      connection: this.connection(from, to, port, more),
    });
    this.isOn = true;
    this.rows = [
      connected(2 * MINUTE, api, "api.payments.example", 443),
      connected(3 * MINUTE, client, web, 80, { program: "curl" }),
      change(4 * MINUTE, "container-created", client, "image alpine:3.22"),
      change(14 * MINUTE, "container-replaced", web, "image nginx:1.26 → nginx:1.27"),
      change(35 * MINUTE, "container-gone", "old-job"),
      connected(2 * HOUR, web, "198.51.100.23", 123, {
        protocol: "udp",
        program: "ntpd",
        address: "198.51.100.23",
      }),
      connected(5 * HOUR, api, "telemetry.example.net", 8443, { program: "wget" }),
      change(3 * DAY, "container-restarted", redis),
    ];
  }
}

function nodesOf(row, nodes) {
  const ids = (end) => nodes.filter(({ label }) => label === end?.name).map(({ id }) => id);
  const { client, server } = row.connection ?? {};
  return { subject: ids(row.subject), client: ids(client), server: ids(server) };
}
