/** Turns the responses of `GET api/history/map` into whole maps. docs/reference/api.md describes the responses. */
import { LiveNodes } from "../../core/protocol/live";
import { fields, list, shownText, text, withId, type Fields } from "../../core/protocol/parse";
import { each, type Steps } from "../../core/steps";
import type { UnknownHost, Moment } from "../../core/model/past";

const parseUnknownHost = withId("id", (f: Fields<"UnknownHost">, id): UnknownHost => ({
  id,
  name: shownText(f.name) || id,
}));

/** Follows one marker. Each response has only the difference from the response before it. */
export class MomentReader {
  /** The position of the last response, for the next request. Empty before the first response. */
  position = "";
  private readonly stream = new LiveNodes();
  private nodes: Moment["nodes"] = new Map();

  /** Returns `null` if the response has no time. */
  *apply(raw: unknown): Steps<Moment | null> {
    const f = fields<"PastMap">(raw);
    const time = text(f?.timestamp);
    const atMs = Date.parse(time);
    const diff = Number.isFinite(atMs) ? yield* this.stream.apply(raw, atMs) : null;
    if (!f || !diff) return null;
    const nodes = new Map(diff.reset ? [] : this.nodes);
    for (const id of diff.remove) nodes.delete(id);
    yield* each(diff.nodes, (node) => nodes.set(node.id, node));
    this.nodes = nodes;
    this.position = text(f.position);
    const unknownHosts = list(f.unknownHosts, parseUnknownHost);
    return {
      time,
      atMs,
      isRecorded: f.recorded !== false,
      unknownHosts,
      nodes,
      edgeStats: diff.edgeStats,
    };
  }
}
