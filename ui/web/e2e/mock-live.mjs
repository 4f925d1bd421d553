/** Sends the messages of `api/live` to one client of the mock peer. docs/api.md describes them. */
import { deflateRawSync } from "node:zlib";

/** A summary without metrics, and with only the values of its rows. Adds the rest of each row to `rows`. */
function compact({ metrics, metadata, tables, ...node }, rows) {
  void metrics; // these are in columns
  const values = {};
  for (const { id, value, ...kind } of metadata ?? []) [values[id], rows[id]] = [value, kind];
  const labels = tables?.find(({ id }) => id === "docker_label_")?.rows ?? [];
  const pairs = labels.map(({ entries }) => [entries.label, entries.value]);
  return { ...node, values, labels: Object.fromEntries(pairs) };
}

export class LiveClient {
  /**
   * `connection` is a WebSocket, or the response to a request for server-sent events. `statsOf` returns the statistics of an edge, or
   * `null`.
   */
  constructor(topology, connection, statsOf) {
    this.statsOf = statsOf;
    this.topology = topology;
    this.connection = connection;
    this.keys = new Map();
    this.lastKey = 0;
    this.number = 0;
  }

  keyOf(id) {
    if (!this.keys.has(id)) this.keys.set(id, (this.lastKey += 1));
    return this.keys.get(id);
  }

  close() {
    if (this.connection.terminate) this.connection.terminate();
    else this.connection.destroy();
  }

  send(diff) {
    const message = this.messageOf(diff);
    const text = JSON.stringify(message);
    if (this.connection.terminate) this.connection.send(deflateRawSync(text));
    else this.connection.write(`id: ${message.position}\ndata: ${text}\n\n`);
  }

  /**
   * `add` and `update` are lists of nodes with their metrics, `remove` is a list of ids. `measured` are nodes of which only the metrics
   * have changed. Each list can be missing or `null`.
   */
  messageOf({ add, update, remove, reset, measured }) {
    this.number += 1;
    const removed = (remove ?? []).filter((id) => this.keys.has(id)).map((id) => this.keys.get(id));
    for (const id of remove ?? []) this.keys.delete(id);
    const changed = [...(add ?? []), ...(update ?? [])];
    const rows = {};
    const nodes = changed.map((node) => ({ ...compact(node, rows), key: this.keyOf(node.id) }));
    const metrics = this.metricsOf([...changed, ...(measured ?? [])]);
    const position = `0000000a.${this.number}`;
    return { position, reset, nodes, rows, removed, metrics, edges: this.edgesOf(changed) };
  }

  /** The metrics of `nodes`, in columns. */
  metricsOf(nodes) {
    const columns = new Map();
    for (const { id, metrics } of nodes) {
      for (const { value, valueEmpty, max, samples, ...metric } of metrics ?? []) {
        void samples; // only details have samples
        if (!columns.has(metric.id)) columns.set(metric.id, { ...metric, keys: [], values: [], max: [] });
        const column = columns.get(metric.id);
        column.keys.push(this.keyOf(id));
        column.values.push(valueEmpty ? null : value);
        column.max.push(max);
      }
    }
    return [...columns.values()];
  }

  /** The statistics of all edges that begin at `nodes`, in columns. */
  edgesOf(nodes) {
    const names = ["ports", "open", "sent", "received", "confirmed", "fading"];
    const columns = Object.fromEntries(["sources", "targets", ...names].map((name) => [name, []]));
    for (const { id, adjacency } of nodes) {
      for (const target of adjacency ?? []) {
        const stats = this.statsOf(id, target);
        if (!stats) continue;
        columns.sources.push(this.keyOf(id));
        columns.targets.push(this.keyOf(target));
        for (const name of names) columns[name].push(stats[name] ?? null);
      }
    }
    return columns;
  }
}
