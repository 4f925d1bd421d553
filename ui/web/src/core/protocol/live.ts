/** Turns the messages of `GET api/live` into diffs. docs/reference/api.md describes the messages. */
import { edgeKey } from "./ids";
import { NO_EDGE_STATS, parseEdgeColumns, type EdgeStats, type StatsByEdge } from "./edges";
import { fields, list, number, record, shownText, text, wholeNumber, withId, type Fields } from "./parse";
import {
  metadataRow,
  parseNode,
  type Label,
  type MetadataRow,
  type Metric,
  type NodeSummary,
  type Parent,
} from "./protocol";
import { each, NEW_SLICE, type Steps } from "../steps";

interface Column {
  metric: Metric;
  keys: number[];
  /** `null` if there is no current value. */
  values: unknown[];
  max: unknown[];
}

const parseColumn = withId("id", (f: Fields<"MetricColumn">, id): Column => ({
  metric: {
    id,
    label: shownText(f.label) || id,
    format: text(f.format),
    group: text(f.group),
    value: 0,
    valueEmpty: true,
    priority: number(f.priority),
    min: number(f.min),
    max: 0,
    samples: [],
  },
  keys: list(f.keys, wholeNumber),
  values: Array.isArray(f.values) ? f.values : [],
  max: Array.isArray(f.max) ? f.max : [],
}));

/**
 * Stores equal rows only once. Most rows of a node are the same in many nodes, for example its image and its state. A large map then
 * has far fewer objects, so garbage collections are shorter.
 */
class RowPool<Row> {
  private readonly rows = new Map<string, Row>();

  /** The row with these two texts. `create` is called only the first time. */
  get(name: string, value: string, create: () => Row): Row {
    const key = `${name}\0${value}`;
    const row = this.rows.get(key) ?? create();
    this.rows.set(key, row);
    return row;
  }

  /** A row for each field of an object. */
  ofFields(raw: unknown, create: (name: string, value: string) => Row): Row[] {
    return Object.entries(record(raw) ?? {}).map(([name, value]) =>
      this.get(name, text(value), () => create(name, shownText(value))),
    );
  }
}

/** The nodes in a message, by their keys. A node has only the values of its rows. The field `rows` has the rest. */
function* parseNodes(message: Fields<"StreamMessage">, receivedMs: number): Steps<Map<number, NodeSummary>> {
  const kinds = record(message.rows) ?? {};
  const [metadata, labels, parents] = [
    new RowPool<MetadataRow>(),
    new RowPool<Label>(),
    new RowPool<Parent>(),
  ];
  const nodes = new Map<number, NodeSummary>();
  yield* each(list(message.nodes, fields<"KeyedSummary">), (entry) => {
    const node = parseNode(entry);
    if (!node) return;
    node.receivedMs = receivedMs;
    node.metadata = metadata.ofFields(entry.values, (id, value) =>
      metadataRow({ ...fields<"RowKind">(kinds[id]), value }, id),
    );
    node.labels = labels.ofFields(entry.labels, (name, value) => ({ name: shownText(name), value }));
    node.parents = node.parents.map((parent) => parents.get(parent.topologyId, parent.id, () => parent));
    nodes.set(wholeNumber(entry.key), node);
  });
  return nodes;
}

export interface Diff {
  /** Whether `nodes` contains the whole topology and replaces all nodes. */
  reset: boolean;
  /** New and changed nodes. */
  nodes: NodeSummary[];
  /** Ids of removed nodes. */
  remove: string[];
  /** Statistics of all edges, also of those that have not changed. */
  edgeStats: StatsByEdge;
  /** The past moment to which the nodes belong. The live stream has none. */
  pastMs?: number;
}

/** The nodes of one stream, by the keys that its messages use. */
export class LiveNodes {
  private readonly nodes = new Map<number, NodeSummary>();
  private edgeStats: StatsByEdge = NO_EDGE_STATS;

  /** Applies a message. Returns the changes, or `null` if the message is not an object. See {@link NodeSummary.receivedMs}. */
  *apply(raw: unknown, receivedMs = Date.now()): Steps<Diff | null> {
    const f = fields<"StreamMessage">(raw);
    if (!f) return null;
    const reset = f.reset === true;
    if (reset) {
      this.nodes.clear();
      this.edgeStats = NO_EDGE_STATS;
    }
    const removed = list(f.removed, wholeNumber);
    const changed = yield* parseNodes(f, receivedMs);
    // A changed node comes with the statistics of all its edges.
    const outdated = [...removed, ...changed.keys()].flatMap((key) => this.nodes.get(key) ?? []);
    const remove = removed.flatMap((key) => this.nodes.get(key)?.id ?? []);
    for (const key of removed) this.nodes.delete(key);
    for (const column of list(f.metrics, parseColumn)) yield* this.measure(column, changed);
    for (const [key, node] of changed) this.nodes.set(key, node);
    yield* this.measureEdges(outdated, f.edges);
    yield NEW_SLICE; // the caller copies all nodes
    return { reset, nodes: [...changed.values()], remove, edgeStats: this.edgeStats };
  }

  /** Replaces the statistics of the edges that begin at `outdated`, and those in the columns. */
  private *measureEdges(outdated: readonly NodeSummary[], columns: unknown): Steps {
    if (outdated.length === 0 && !record(columns)) return;
    const next = new Map<string, EdgeStats>();
    yield* each(this.edgeStats, ([key, stats]) => next.set(key, stats));
    yield* each(outdated, ({ id, adjacency }) =>
      adjacency.forEach((target) => next.delete(edgeKey(id, target))),
    );
    yield* parseEdgeColumns(columns, (source, target, stats) => {
      const [from, to] = [this.nodes.get(source), this.nodes.get(target)];
      if (from && to) next.set(edgeKey(from.id, to.id), stats);
    });
    this.edgeStats = next;
  }

  /** Stores the values of a column in `changed`. Nodes that the page already shows are copied and not modified. */
  private measure({ metric, keys, values, max }: Column, changed: Map<number, NodeSummary>): Steps {
    return each(keys, (key, row) => {
      const node = changed.get(key) ?? this.nodes.get(key);
      if (!node) return;
      const value = {
        ...metric,
        value: number(values[row]),
        valueEmpty: values[row] === null,
        max: number(max[row]),
      };
      const others = node.metrics.filter((other) => other.id !== metric.id);
      const metrics = [...others, value].sort((a, b) => a.priority - b.priority);
      changed.set(key, { ...node, metrics });
    });
  }
}
