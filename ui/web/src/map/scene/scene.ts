/**
 * The nodes and edges on the map with their current positions, animations and highlighting. It does not draw: the folder `paint`
 * selects what is visible, and draws it.
 */
import { titleOf } from "../../core/overview/box-names";
import { boundsOf, directCurve, distanceTo, loopCurve } from "../layout/curve";
import {
  cellAt,
  contains,
  halfWidthOf,
  NODE_RADIUS,
  union,
  type Bounds,
  type LayoutNode,
  type Point,
} from "../layout/geometry";
import { edgeKey } from "../../core/protocol/ids";
import type { LayoutReply } from "../layout/messages";
import { NO_COMMON_EDGES } from "../../core/overview/common-edges";
import { NOTHING_SHOWN, type Folding } from "../../core/overview/folding";
import type { Graph } from "../../core/model/graph";
import { cpuOf, type FillLevel } from "../../core/model/metrics";
import { alertOf, alertText, statusOf } from "../../core/model/status";
import type { NodeSummary } from "../../core/protocol/protocol";
import { NO_EDGE_STATS, type StatsByEdge } from "../../core/protocol/edges";
import { each, NEW_SLICE, type Steps } from "../../core/steps";
import type { LineMode } from "../../core/model/url";
import { PLAIN_STYLE, styleOf } from "../appearance/edge-style";
import { boundsOfCard, type SceneArea, type SceneEdge, type SceneNode } from "./elements";
import { emphasisOf, NO_EMPHASIS, NO_FOCUS, type Emphasis, type Focus } from "./focus";
import { outlineOf } from "../appearance/shapes";
import type { ChangeMarks } from "../../core/model/change-marks";

const APPEAR_MS = 260;
const FADE_MS = 500;
const MOVE_MS = 450;
const SHADE_MS = 150;

/** How long new nodes have a mark. */
const NEW_MS = 60_000;

/** Time between two values of a sparkline, and their number: two minutes. */
const SAMPLE_MS = 5000;
const SAMPLES_MAX = 24;

/** Opacity of nodes with the mark `gone`. */
const GONE_SHADE = 0.5;

const CELL = 160;

export class Scene {
  readonly items = new Map<string, SceneNode>();
  edges: SceneEdge[] = [];
  areas: SceneArea[] = [];
  common = NO_COMMON_EDGES;
  focus: Focus = NO_FOCUS;
  emphasis: Emphasis = NO_EMPHASIS;
  /** The hovered and the selected edge of `focus`, if they are on the map. */
  hoverEdge: SceneEdge | null = null;
  selectedEdge: SceneEdge | null = null;
  reducedMotion = false;
  changes: ChangeMarks | null = null;
  /** The fill levels of the nodes, by their ids. `null` if the map shows no metric. */
  metric: ReadonlyMap<string, FillLevel> | null = null;
  /** Nodes that get a mark when they are placed, because they are new. */
  newIds: ReadonlySet<string> = new Set();
  /** The node that the user has dragged, until a layout knows its new place. Other layouts do not move it. */
  held: SceneNode | null = null;
  private graph: Graph | null = null;
  private edgeStats: StatsByEdge = NO_EDGE_STATS;
  private lines: LineMode = "plain";
  /** Time at which the nodes began to move. "next" is the time of the next frame. */
  private moveStart: number | "next" | null = null;
  /** The current time by the peer's clock. Ages are computed with it. */
  private clockMs = 0;
  private sampledPeriod = 0;
  private ranking: SceneNode[] | null = null;
  /** Whether a node may be fading in or out. Otherwise a frame need not visit all nodes. */
  private isFading = false;
  private lastTick = 0;
  private cards: SceneNode[] = [];
  private cells: Map<string, SceneNode[]> | null = null;

  clear(): void {
    this.items.clear();
    this.edges = [];
    this.areas = [];
    this.cards = [];
    this.focus = NO_FOCUS;
    this.emphasis = NO_EMPHASIS;
    this.ranking = null;
    this.hoverEdge = null;
    this.selectedEdge = null;
    this.graph = null;
    this.held = null;
    this.edgeStats = NO_EDGE_STATS;
    this.moveStart = null;
    this.cells = null;
  }

  /** Updates labels, shapes and metrics of existing nodes. Returns whether any of them can look different now. */
  *refresh(nodes: ReadonlyMap<string, NodeSummary>): Steps<boolean> {
    let changed = false;
    yield* each(this.items.values(), (item) => {
      const node = nodes.get(item.id);
      const level = this.metric?.get(item.id) ?? null;
      changed ||= level?.level !== item.level?.level || level?.value !== item.level?.value;
      if (level?.metricId !== item.level?.metricId) item.history = [];
      item.level = level;
      if (!node || node === item.node) return;
      // New metrics make a copy of a node, with the same list of metadata. A changed node has a new list.
      const before = item.node;
      item.node = node;
      const isSame = node.metadata === before.metadata && node.labelMinor === before.labelMinor;
      const isSameAlert = alertOf(node) === alertOf(before) && alertText(node) === alertText(before);
      if (isSame && isSameAlert && node.label === before.label) return;
      changed = true;
      this.ranking = null;
      item.status = statusOf(node, this.clockMs);
      item.outline = outlineOf(node.shape);
    });
    return changed;
  }

  /** Updates the style of all edges. Returns whether any of them looks different now. */
  setEdgeStats(edgeStats: StatsByEdge, lines: LineMode): Steps<boolean> {
    this.edgeStats = edgeStats;
    this.lines = lines;
    return this.style(this.edges);
  }

  private *style(edges: readonly SceneEdge[]): Steps<boolean> {
    const { edgeStats, lines } = this;
    let changed = false;
    yield* each(edges, (edge) => {
      const stats = edgeStats.get(edge.key);
      const style = styleOf(stats, lines);
      // Figures change all the time, so new ones wait for the next sample.
      changed ||= style !== edge.style || stats?.ports?.join() !== edge.stats?.ports?.join();
      edge.style = style;
      edge.stats = stats;
    });
    return changed;
  }

  /** Sets the current time by the peer's clock. Returns whether any node looks different now. */
  setClock(clockMs: number): boolean {
    this.clockMs = clockMs;
    let changed = false;
    for (const item of this.items.values()) {
      if (item.newSinceMs !== null && clockMs - item.newSinceMs > NEW_MS) {
        item.newSinceMs = null;
        changed = true;
      }
      if (!item.status.stale) continue;
      const status = statusOf(item.node, clockMs);
      if (status.age === item.status.age) continue;
      item.status = status;
      changed = true;
    }
    return changed;
  }

  /** Removes the sparklines and the marks of new nodes. They describe the minutes before the time that the map has shown. */
  forgetRecent(): void {
    this.newIds = new Set();
    for (const item of this.items.values()) Object.assign(item, { history: [], newSinceMs: null });
  }

  /** Adds a value to the history of each node, if it is time for this. Returns whether it added values. */
  sample(): boolean {
    const period = Math.floor(this.clockMs / SAMPLE_MS);
    if (this.items.size === 0 || period === this.sampledPeriod) return false;
    this.sampledPeriod = period;
    for (const { history, level, node } of this.items.values()) {
      const metric = level ?? cpuOf(node);
      if (!metric) history.length = 0;
      else if (history.push(metric.value) > SAMPLES_MAX) history.shift();
    }
    return true;
  }

  /**
   * Applies a layout. The position of `placed[i]` begins at `reply.xy[2 * i]`. Nodes that are missing in `nodes` fade out. New nodes,
   * boxes and edges appear together in the last step.
   */
  *place(
    placed: readonly Pick<LayoutNode, "id" | "box" | "width" | "isCard">[],
    edges: readonly (readonly [string, string])[],
    reply: LayoutReply,
    nodes: ReadonlyMap<string, NodeSummary>,
    graph: Graph,
    { hosts }: Folding = NOTHING_SHOWN,
    common = NO_COMMON_EDGES,
  ): Steps {
    // A running move pauses, because its targets change. It starts again in the last step.
    this.moveStart = null;
    let moved = false;
    const areas = reply.areas.map((area) => ({
      ...area,
      title: titleOf(area.box),
      host: hosts.get(area.box) ?? "",
    }));
    const areasOfBox = new Map<string, SceneArea[]>();
    for (const area of areas) areasOfBox.set(area.box, [...(areasOfBox.get(area.box) ?? []), area]);
    const items = new Map<string, SceneNode>();
    /** For each box, whether one of its nodes exists. The others only have reserved places. */
    const isUsed = new Map<string, boolean>();
    yield* each(placed, ({ id, box, width, isCard = false }, i) => {
      const node = nodes.get(id);
      if (!isUsed.get(box)) isUsed.set(box, node !== undefined);
      if (!node) return;
      const to = { x: reply.xy[2 * i] ?? 0, y: reply.xy[2 * i + 1] ?? 0 };
      const item = this.items.get(id) ?? this.newItem(node, to);
      items.set(id, item);
      moved = this.put(item, node, to, graph) || moved;
      Object.assign(item, { width, isCard, halfWidth: halfWidthOf({ width, isCard }) });
      item.area = areasOfBox.get(box)?.find(({ bounds }) => contains(bounds, cellAt(to, width))) ?? null;
    });
    const connected = yield* connect(items, edges, reply.curves, graph);
    yield* this.style(connected);
    yield NEW_SLICE;
    for (const [id, item] of items) this.items.set(id, item);
    for (const item of this.items.values()) item.gone = !nodes.has(item.id);
    this.edges = connected;
    this.areas = areas.filter(({ box }) => isUsed.get(box) ?? true);
    this.graph = graph;
    this.common = common;
    this.cards = [...this.items.values()].filter(({ isCard }) => isCard);
    if (this.held) this.drag(this.held, this.held.to);
    if (moved) this.moveStart = this.reducedMotion ? null : "next";
    if (moved && this.reducedMotion) this.settle(1);
    this.cells = null;
    this.setFocus(this.focus);
  }

  setFocus(focus: Focus): void {
    this.focus = focus;
    this.hoverEdge = this.edgeOf(focus.hoverEdge);
    this.selectedEdge = this.edgeOf(focus.selectedEdge);
    const ends = this.selectedEdge ? [this.selectedEdge.from.id, this.selectedEdge.to.id] : [];
    const onMap = (id: string | null): string | null =>
      this.items.get(id ?? "")?.gone === false ? id : null;
    const known = { ...focus, hover: onMap(focus.hover), selected: onMap(focus.selected) };
    this.emphasis = this.graph ? emphasisOf(known, ends, this.graph) : NO_EMPHASIS;
    this.ranking = null;
    this.isFading = true;
    for (const item of this.items.values()) {
      const shade = this.emphasis.nodes.has(item.id) ? 1 : this.emphasis.othersShade;
      item.shadeTo = Math.min(shade, this.changes?.nodes.get(item.id) === "gone" ? GONE_SHADE : 1);
      if (this.reducedMotion) item.shade = item.shadeTo;
    }
  }

  setChanges(changes: ChangeMarks | null): void {
    this.changes = changes;
    this.setFocus(this.focus);
  }

  isHighlighted(edge: SceneEdge): boolean {
    return edge === this.hoverEdge || edge === this.selectedEdge || this.emphasis.edges.has(edge.key);
  }

  /** The nodes, the most important first. If there is no room for all names, the first nodes get theirs. */
  byImportance(): readonly SceneNode[] {
    const { hover, keyboard, selected } = this.focus;
    const rankOf = ({ id, status }: SceneNode): number => {
      if (id === (hover ?? keyboard)) return 4;
      if (id === selected) return 3;
      return this.emphasis.nodes.has(id) ? 2 : Number(status.isInTrouble || !!this.changes?.nodes.has(id));
    };
    return (this.ranking ??= [...this.items.values()]
      .map((item) => ({ item, rank: rankOf(item) }))
      .sort((a, b) => b.rank - a.rank || b.item.degree - a.item.degree)
      .map(({ item }) => item));
  }

  /** Advances all animations to `nowMs`. Returns whether any of them is still running. */
  tick(nowMs: number): boolean {
    const passed = Math.min(100, Math.max(0, nowMs - this.lastTick));
    this.lastTick = nowMs;
    this.isFading &&= this.tickFading(passed);
    return this.tickMove(nowMs) || this.isFading;
  }

  /** The node nearest to a map position, at most `slack` map units outside its shape. */
  hit(point: Point, slack: number): SceneNode | null {
    const card = this.cards.find((item) => !item.gone && contains(boundsOfCard(item), boundsAt(point)));
    if (card) return card;
    this.cells ??= this.buildCells();
    const reach = NODE_RADIUS + slack;
    let best: SceneNode | null = null;
    let nearest = reach;
    const span = Math.ceil(reach / CELL);
    const [column, row] = [Math.floor(point.x / CELL), Math.floor(point.y / CELL)];
    for (let i = column - span; i <= column + span; i++) {
      for (let j = row - span; j <= row + span; j++) {
        for (const item of this.cells.get(`${i},${j}`) ?? []) {
          const distance = Math.hypot(item.x - point.x, item.y - point.y);
          if (item.gone || distance > nearest) continue;
          nearest = distance;
          best = item;
        }
      }
    }
    return best;
  }

  /** The edge nearest to a map position, at most `reach` map units away. Edges that are not drawn are ignored. */
  hitEdge(point: Point, reach: number, isDrawn: (edge: SceneEdge) => boolean): SceneEdge | null {
    let best: SceneEdge | null = null;
    let nearest = reach;
    for (const edge of this.edges) {
      const { box } = edge;
      if (point.x < box.left - reach || point.x > box.right + reach) continue;
      if (point.y < box.top - reach || point.y > box.bottom + reach) continue;
      if (edge.from.gone || edge.to.gone || !isDrawn(edge)) continue;
      const distance = distanceTo(edge.curve, point.x, point.y, nearest);
      if (distance > nearest) continue;
      nearest = distance;
      best = edge;
    }
    return best;
  }

  /** Moves a node while the user drags it. Its edges are direct until the next layout. */
  drag(item: SceneNode, to: Point): void {
    this.held = item;
    Object.assign(item, { x: to.x, y: to.y, from: to, to });
    for (const edge of this.edges) {
      if (edge.from !== item && edge.to !== item) continue;
      edge.route = undefined;
      bend(edge, true);
    }
    this.cells = null;
  }

  /** The titled border around a map position. */
  areaAt(point: Point): SceneArea | null {
    return this.areas.find(({ bounds }) => contains(bounds, boundsAt(point))) ?? null;
  }

  /** The area that the map occupies after all animations. `null` if there are no nodes. */
  bounds(): Bounds | null {
    const cells = [...this.items.values()]
      .filter((item) => !item.gone)
      .map((item) => cellAt(item.to, item.width));
    return cells.length === 0
      ? null
      : union([
          ...cells,
          ...this.areas.map(({ bounds }) => bounds),
          ...this.edges.flatMap(({ key, route }) =>
            route && !this.common.keys.has(key) ? [boundsOf(route)] : [],
          ),
        ]);
  }

  /** Returns whether the item must move. */
  private put(item: SceneNode, node: NodeSummary, to: Point, graph: Graph): boolean {
    item.node = node;
    item.status = statusOf(node, this.clockMs);
    item.degree = graph.degree(node.id);
    if (item === this.held) return false;
    item.from = { x: item.x, y: item.y };
    item.to = to;
    return item.x !== to.x || item.y !== to.y;
  }

  private newItem(node: NodeSummary, to: Point): SceneNode {
    return {
      id: node.id,
      node,
      outline: outlineOf(node.shape),
      status: statusOf(node, this.clockMs),
      x: to.x,
      y: to.y,
      from: to,
      to,
      width: 0,
      halfWidth: NODE_RADIUS,
      isCard: false,
      area: null,
      degree: 0,
      shade: 1,
      shadeTo: 1,
      presence: this.reducedMotion ? 1 : 0,
      gone: false,
      newSinceMs: this.newIds.has(node.id) ? this.clockMs : null,
      level: null,
      history: [],
    };
  }

  private edgeOf(key: string | null): SceneEdge | null {
    return key === null ? null : (this.edges.find((edge) => edge.key === key) ?? null);
  }

  private tickMove(nowMs: number): boolean {
    if (this.moveStart === null) return false;
    if (this.moveStart === "next") this.moveStart = nowMs;
    const t = Math.min(1, (nowMs - this.moveStart) / MOVE_MS);
    if (t >= 1) this.moveStart = null;
    this.settle(easeInOut(t));
    return true;
  }

  private settle(t: number): void {
    for (const item of this.items.values()) {
      item.x = item.from.x + (item.to.x - item.from.x) * t;
      item.y = item.from.y + (item.to.y - item.from.y) * t;
      if (t >= 1) item.from = item.to;
    }
    for (const edge of this.edges) bend(edge, t >= 1);
    this.cells = null;
  }

  /** Returns whether any node has changed. */
  private tickFading(passedMs: number): boolean {
    let changed = false;
    for (const item of this.items.values()) {
      const isChanging = item.presence < 1 || item.gone;
      changed ||= isChanging || item.shade !== item.shadeTo;
      if (isChanging) this.tickPresence(item, passedMs);
      item.shade = towards(item.shade, item.shadeTo, passedMs / SHADE_MS);
    }
    return changed;
  }

  private tickPresence(item: SceneNode, passedMs: number): void {
    const step = this.reducedMotion ? 1 : passedMs / (item.gone ? FADE_MS : APPEAR_MS);
    item.presence = towards(item.presence, item.gone ? 0 : 1, step);
    if (item.gone && item.presence <= 0) {
      this.items.delete(item.id);
      this.ranking = null;
      this.cells = null;
    }
  }

  private buildCells(): Map<string, SceneNode[]> {
    const cells = new Map<string, SceneNode[]>();
    for (const item of this.items.values()) {
      const key = `${Math.floor(item.x / CELL)},${Math.floor(item.y / CELL)}`;
      const cell = cells.get(key);
      if (cell) cell.push(item);
      else cells.set(key, [item]);
    }
    return cells;
  }
}

/** The edges between `items`. `curves[i]` is the route of `edges[i]`. */
function* connect(
  items: ReadonlyMap<string, SceneNode>,
  edges: readonly (readonly [string, string])[],
  curves: LayoutReply["curves"],
  graph: Graph,
): Steps<SceneEdge[]> {
  const loops = [...graph.loops].map((id) => [id, id] as const);
  const found: SceneEdge[] = [];
  yield* each([...edges, ...loops], ([fromId, toId], i) => {
    const from = items.get(fromId);
    const to = items.get(toId);
    if (!from || !to) return;
    const key = edgeKey(fromId, toId);
    const edge: SceneEdge = {
      key,
      from,
      to,
      route: curves[i],
      stats: undefined,
      style: PLAIN_STYLE,
      curve: new Float64Array(0),
      box: { left: 0, top: 0, right: 0, bottom: 0 },
    };
    bend(edge, true);
    found.push(edge);
  });
  return found;
}

function boundsAt({ x, y }: Point): Bounds {
  return { left: x, right: x, top: y, bottom: y };
}

/**
 * Recomputes the curve of an edge. Its route belongs to the final positions of the nodes, so it is ignored while the nodes
 * move.
 */
function bend(edge: SceneEdge, settled: boolean): void {
  edge.curve =
    edge.from === edge.to
      ? loopCurve(edge.from)
      : ((settled ? edge.route : undefined) ?? directCurve(edge.from, edge.to));
  edge.box = boundsOf(edge.curve);
}

function towards(value: number, target: number, step: number): number {
  return value < target ? Math.min(target, value + step) : Math.max(target, value - step);
}

export function easeInOut(t: number): number {
  return t < 0.5 ? 4 * t ** 3 : 1 - (-2 * t + 2) ** 3 / 2;
}
