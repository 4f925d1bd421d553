/** Creates and sends the messages of `api/live` for one client of the mock peer. */
import { deflateRawSync } from "node:zlib";
import { liveText } from "./mock-json.mjs";

/** Like a real peer, the mock omits empty lists. */
export const unlessEmpty = (list) => (list.length > 0 ? list : undefined);

export class LiveClient {
  /** A client of the history has no `socket`. */
  constructor(topology, socket) {
    this.topology = topology;
    this.socket = socket;
    this.keys = new Map();
    this.lastKey = 0;
    this.number = 0;
  }

  keyOf(id) {
    if (!this.keys.has(id)) this.keys.set(id, (this.lastKey += 1));
    return this.keys.get(id);
  }

  send(diff, atMs) {
    this.socket.send(deflateRawSync(liveText(this.messageOf(diff, atMs))));
  }

  /** `nodes` are the new and the changed nodes, and `remove` is a list of ids. */
  messageOf({ nodes = [], remove = [], reset }, atMs) {
    const removed = remove.filter((id) => this.keys.has(id)).map((id) => this.keys.get(id));
    for (const id of remove) this.keys.delete(id);
    const rows = {};
    const compact = nodes.map(({ metadata, adjacency, ...node }) => {
      for (const { id, label, priority, dataType = "" } of metadata)
        rows[id] = { label, priority, dataType, truncate: 0 };
      const values = Object.fromEntries(metadata.map(({ id, value }) => [id, value]));
      return {
        ...node,
        key: this.keyOf(node.id),
        values,
        adjacency: unlessEmpty(adjacency),
        metrics: undefined,
      };
    });
    return {
      position: `0000000a.${(this.number += 1)}`,
      time: new Date(atMs).toISOString(),
      ...(reset && { reset }),
      ...(nodes.length > 0 && { nodes: compact, rows }),
      removed: unlessEmpty(removed),
    };
  }
}
