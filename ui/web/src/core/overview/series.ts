/**
 * Some processes and containers live only for seconds and start again and again, for example the `curl` of a health check. They
 * form a series, which is one steady node on the map. The page recognises a series when the first of them has ended.
 */
import { groupOf, isOfService } from "../model/grouping";
import type { NodeSummary } from "../protocol/protocol";
import type { Diff } from "../protocol/live";

/** A node that stays longer than this belongs to no series. */
const SHORT_MS = 20_000;

/** A series ends this long after the start of its last run. So it stays on the map if it has a run every minute. */
const PAUSE_MAX_MS = 150_000;

/** Maximum number of series. Further short-lived nodes are shown one by one. */
const SERIES_MAX = 500;

/** Maximum number of edges of a series. The newest ones are kept. */
const EDGES_MAX = 32;

export interface Series {
  /** The node on the map: the newest run, with the id and the edges of the series. */
  node: NodeSummary;
  /** The edges of the runs that have ended recently. The newest is first. */
  edges: readonly { to: string; seenMs: number }[];
  /** Number of runs that the page has seen. */
  runs: number;
  /** Ids of the runs that exist now. */
  members: readonly string[];
  lastStartMs: number;
}

/** Finds the series in the diffs of one topology. */
export class SeriesTracker {
  /** The series with more than one run. Each change replaces the array. */
  shown: readonly Series[] = [];
  private readonly series = new Map<string, Series>();
  /** The nodes that have appeared in the last {@link SHORT_MS}. */
  private readonly young = new Map<string, { seriesId: string; startMs: number }>();

  /** `before` are the nodes without the diff. */
  apply(before: ReadonlyMap<string, NodeSummary>, diff: Diff, nowMs: number): void {
    this.expire(diff.reset ? Infinity : nowMs);
    for (const node of diff.remove.flatMap((id) => before.get(id) ?? [])) this.end(node, nowMs);
    for (const node of diff.reset ? [] : diff.nodes) {
      const known = before.get(node.id);
      if (!known && node.parents.length > 0 && !isReplica(node))
        this.young.set(node.id, { seriesId: seriesIdOf(node), startMs: nowMs });
      if (known?.adjacency !== node.adjacency) this.join(node);
    }
    const shown = [...this.series.values()].filter(({ runs }) => runs > 1);
    if (shown.length !== this.shown.length || shown.some((one, i) => one !== this.shown[i]))
      this.shown = shown;
  }

  private expire(nowMs: number): void {
    for (const [id, { seriesId, startMs }] of this.young) {
      if (nowMs - startMs <= SHORT_MS) continue;
      this.leave(id, -1);
      // If the newest run stays, the earlier ones were its predecessors, and their edges are gone.
      if (this.series.get(seriesId)?.lastStartMs === startMs) this.series.delete(seriesId);
    }
    for (const [id, { lastStartMs }] of this.series)
      if (nowMs - lastStartMs > PAUSE_MAX_MS) this.series.delete(id);
  }

  private end(node: NodeSummary, nowMs: number): void {
    const run = this.young.get(node.id);
    if (!run) return;
    const known = this.series.get(run.seriesId);
    if (known || this.series.size < SERIES_MAX) {
      const older = (known?.edges ?? []).filter(
        ({ to, seenMs }) => nowMs - seenMs < PAUSE_MAX_MS && !node.adjacency.includes(to),
      );
      const edges = [...node.adjacency.map((to) => ({ to, seenMs: nowMs })), ...older].slice(0, EDGES_MAX);
      this.series.set(run.seriesId, {
        node,
        runs: 0,
        members: [],
        lastStartMs: run.startMs,
        ...known,
        edges,
      });
    }
    this.join(node);
    this.leave(node.id, 0);
  }

  /** Adds a young node to its series, if this series exists. */
  private join(node: NodeSummary): void {
    const run = this.young.get(node.id);
    const series = run && this.series.get(run.seriesId);
    if (!run || !series) return;
    const isMember = series.members.includes(node.id);
    this.series.set(run.seriesId, {
      node: { ...node, id: run.seriesId, adjacency: series.edges.map(({ to }) => to), metrics: [] },
      edges: series.edges,
      runs: series.runs + (isMember ? 0 : 1),
      members: isMember ? series.members : [...series.members, node.id],
      lastStartMs: Math.max(series.lastStartMs, run.startMs),
    });
  }

  /** Removes a node from its series. `correction` is added to the number of runs. */
  private leave(id: string, correction: number): void {
    const series = this.series.get(this.young.get(id)?.seriesId ?? "");
    this.young.delete(id);
    if (!series?.members.includes(id)) return;
    const members = series.members.filter((member) => member !== id);
    this.series.set(series.node.id, { ...series, members, runs: series.runs + correction });
  }
}

/** Whether a node is a replica of a service, which is meant to stay. Compose names its one-off containers `PROJECT-SERVICE-run-ID`. */
function isReplica(node: NodeSummary): boolean {
  return isOfService(node) && !/[-_]run[-_][0-9a-f]+$/.test(node.label);
}

/** The runs of a series have the same program or image, the same project, and the same parents. Only their pods can differ. */
function seriesIdOf(node: NodeSummary): string {
  const parents = node.parents.filter(({ topologyId }) => topologyId !== "pods");
  return ["series:", node.rank, groupOf(node, "project"), ...parents.map(({ id }) => id)].join("\u0001");
}

/** The nodes, and one more node for each series. */
export function withSeries(
  nodes: ReadonlyMap<string, NodeSummary>,
  series: readonly Series[],
): ReadonlyMap<string, NodeSummary> {
  return series.length === 0
    ? nodes
    : new Map([...nodes, ...series.map(({ node }) => [node.id, node] as const)]);
}
