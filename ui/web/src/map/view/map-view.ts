/**
 * The interactive map on a canvas. Connects the camera, the frame loop, the pointer and the layout worker. Draws only after a
 * change.
 */
import { ASPECT } from "../layout/arrange";
import { LayoutClient } from "../layout/client";
import { NODE_RADIUS, type Point } from "../layout/geometry";
import { edgeKey } from "../../core/protocol/ids";
import type { LayoutReply, LayoutRequest } from "../layout/messages";
import type { CommonEdges } from "../../core/overview/common-edges";
import type { StatsByEdge } from "../../core/protocol/edges";
import { newOnMap, type Folding } from "../../core/overview/folding";
import { Graph } from "../../core/model/graph";
import type { NodeSummary } from "../../core/protocol/protocol";
import { each, NEW_SLICE, type JobQueue, type Steps } from "../../core/steps";
import type { LineMode } from "../../core/model/url";
import { aspectOf, toScreen } from "../scene/camera";
import { TITLE_HEIGHT } from "../paint/areas";
import { Arrivals } from "./arrivals";
import type { SceneEdge, SceneNode } from "../scene/elements";
import type { Focus } from "../scene/focus";
import type { ChangeLayer } from "../paint/frame";
import { Sprites } from "../paint/nodes";
import { paint } from "../paint/paint";
import { PALETTES, type Palette } from "../appearance/palette";
import { buildDrawList, DOT_RADIUS, hasFigures } from "../paint/draw-list";
import { Gestures } from "./gestures";
import { labelWidth } from "../paint/labels";
import { layoutNodes } from "./request";
import { Scene } from "../scene/scene";
import { Viewpoint, type ViewpointEvents } from "./viewpoint";

/** A node, an edge, or the title of a box. */
export type MapElement = { id: string } | { source: string; target: string } | { title: string };

export interface MapEvents extends ViewpointEvents {
  /** `at` is the position of the pointer in CSS pixels. */
  onHover(what: MapElement | null, at: Point): void;
  /** A click on an element, or on the background (`null`). */
  onSelect(what: MapElement | null): void;
  /** A double click on a node that is no card. */
  onFocus(id: string): void;
  /**
   * Called after each layout, with the positions of the nodes, the possible improvement (`gain` in {@link LayoutReply}), and
   * the number of nodes outside the screen.
   */
  onPlaced(places: ReadonlyMap<string, Point>, gain: number, outside: number): void;
  /** The user asked for a new layout. The jobs that this function adds run before the layout. */
  onTidy(): void;
}

export interface MapContent {
  topologyId: string;
  /** Whether the nodes of the topology have arrived. */
  loaded: boolean;
  nodes: ReadonlyMap<string, NodeSummary>;
  graph: Graph;
  /** Which nodes are on the map. Another object if nodes or edges have changed. */
  folding: Folding;
  common: CommonEdges;
  /** Maps of a topology with different arrangements have different layouts. */
  arrangement: string;
  /** The search that hides all other nodes. Empty if there is none. */
  filter: string;
  /** The options by which the peer selected the nodes. */
  options: Readonly<Record<string, string>>;
  /** The past moment to which the nodes belong. `null` for live nodes. */
  pastMs: number | null;
}

const ORIGIN: Point = { x: 0, y: 0 };

/** Maximum distance in pixels between an edge and the pointer that selects it. For touch it is larger. */
const EDGE_REACH_PX = 6;
const EDGE_REACH_COARSE_PX = 16;
/** The same for a node that is dragged. Otherwise nodes have the reach of edges. */
const NODE_REACH_PX = 5;

/** The usual limit of desktops for the time between the clicks of a double click. */
const DOUBLE_CLICK_MS = 500;

export class MapView {
  readonly scene = new Scene();
  readonly viewpoint: Viewpoint;
  /** If set, it adds absent nodes to each request, so that their places stay free. `last` is the previous request. */
  reserve: ((request: LayoutRequest, last: LayoutRequest | null) => LayoutRequest) | null = null;
  /** Draws the marks of changes. Use {@link setChanges} to change it. */
  changeLayer: ChangeLayer | null = null;
  private lastRequest: LayoutRequest | null = null;
  private readonly ctx: CanvasRenderingContext2D;
  private readonly sprites = new Sprites();
  private palette = PALETTES.light;
  private readonly layout = new LayoutClient((request, reply) => this.jobs.add(this.placed(request, reply)));
  private readonly arrivals = new Arrivals(() => this.queueLayout(false));
  private readonly gestures: Gestures;
  private ratio = 1;
  private content: MapContent | null = null;
  private frame = 0;
  /** The last click, if it was on a node. */
  private clicked: { item: SceneNode; at: Point; atMs: number } | null = null;
  private grabbed: { item: SceneNode; offset: Point } | null = null;

  constructor(
    private readonly canvas: HTMLCanvasElement,
    private readonly jobs: JobQueue,
    private readonly events: MapEvents,
  ) {
    const ctx = canvas.getContext("2d", { alpha: false });
    if (!ctx) throw new Error("this browser does not support the 2D canvas");
    this.ctx = ctx;
    this.viewpoint = new Viewpoint(this.scene, events, () => this.draw());
    this.gestures = new Gestures(canvas, {
      pan: (dx, dy) => this.viewpoint.pan(dx, dy),
      grab: (at) => this.grab(at),
      drag: (at, isDropped) => this.drag(at, isDropped),
      zoom: (anchor, factor) => this.viewpoint.zoom(anchor, factor),
      point: (at) => this.events.onHover(this.elementAt(at, EDGE_REACH_PX), at ?? ORIGIN),
      click: (at, coarse) => this.click(at, coarse ? EDGE_REACH_COARSE_PX : EDGE_REACH_PX),
      doubleClick: (at) => this.doubleClick(at),
    });
  }

  destroy(): void {
    cancelAnimationFrame(this.frame);
    this.viewpoint.destroy();
    this.gestures.release();
    this.layout.close();
  }

  resize(width: number, height: number, ratio: number): void {
    // Drawing at a higher resolution is slower, but hardly looks better.
    this.ratio = Math.min(2, ratio);
    this.canvas.width = Math.round(width * this.ratio);
    this.canvas.height = Math.round(height * this.ratio);
    this.viewpoint.resize(width, height);
    this.draw();
  }

  setPalette(palette: Palette): void {
    this.palette = palette;
    this.sprites.clear();
    this.draw();
  }

  /** Sets the current time by the peer's clock. The ages on the map are computed with it. */
  setClock(clockMs: number): void {
    if (this.scene.setClock(clockMs)) this.draw();
    if (this.scene.sample() && hasFigures(NODE_RADIUS * this.viewpoint.camera.zoom)) this.draw();
  }

  setReducedMotion(reduced: boolean): void {
    this.scene.reducedMotion = reduced;
  }

  setContent(content: MapContent): void {
    const before = this.content;
    this.content = content;
    const same = before?.topologyId === content.topologyId;
    if (before && !same) {
      this.viewpoint.leave();
      this.scene.clear();
    }
    this.viewpoint.layout = layoutId(content);
    // Nodes that appear because the user goes to another time are not new.
    const isSameTime = same && before.loaded && before.pastMs === null && content.pastMs === null;
    if (!isSameTime) this.scene.forgetRecent();
    if (!same || before.folding !== content.folding) {
      const isRegrouped = same && before.loaded && before.arrangement !== content.arrangement;
      const isOtherChoice =
        same && (before.filter !== content.filter || !sameOptions(before.options, content.options));
      const waiting = [...this.scene.newIds].filter((id) => content.folding.shown.has(id));
      const found =
        isSameTime && !isOtherChoice && !isRegrouped ? newOnMap(before.folding, content.folding) : [];
      this.scene.newIds = new Set([...waiting, ...found]);
      // On a filtered map, most edges lead to hidden nodes, so waiting would not help.
      if (!isSameTime || isRegrouped || isOtherChoice || content.filter !== "") this.arrivals.clear();
      else this.arrivals.update(before.folding, content.folding);
      const isOtherFilter = same && before.filter !== content.filter;
      if (isRegrouped || isOtherChoice) this.viewpoint.fitNextLayout(!isRegrouped && !isOtherFilter);
      this.queueLayout(isOtherFilter && content.filter !== "");
    }
    if (!same) this.draw();
    this.jobs.add(this.refresh());
  }

  setMetric(metric: Scene["metric"]): void {
    this.scene.metric = metric;
    this.jobs.add(this.refresh());
  }

  /** Changes how edges look. Nothing moves. */
  setEdgeStats(edgeStats: StatsByEdge, lines: LineMode): void {
    this.jobs.add(this.styleEdges(edgeStats, lines));
  }

  /** Changes the marks of nodes and edges. Nothing moves. */
  setChanges(changes: ChangeLayer | null): void {
    this.changeLayer = changes;
    this.scene.setChanges(changes);
    this.draw();
  }

  setFocus(focus: Focus): void {
    const before = this.scene.focus;
    this.scene.setFocus(focus);
    if (
      focus.selected !== before.selected ||
      focus.hops !== before.hops ||
      focus.path.at(-1) !== before.path.at(-1) ||
      focus.selectedEdge !== before.selectedEdge
    )
      this.viewpoint.revealSelected();
    if (focus.keyboard !== null && focus.keyboard !== before.keyboard)
      this.viewpoint.reveal([focus.keyboard]);
    this.draw();
  }

  tidy(): void {
    this.events.onTidy();
    this.queueLayout(true);
  }

  private *refresh(): Steps {
    if (this.content && (yield* this.scene.refresh(this.content.nodes))) this.draw();
  }

  private *styleEdges(edgeStats: StatsByEdge, lines: LineMode): Steps {
    if (yield* this.scene.setEdgeStats(edgeStats, lines)) this.draw();
  }

  private grab(at: Point): boolean {
    const what = this.elementAt(at, 0);
    const item = what && "id" in what ? this.scene.items.get(what.id) : undefined;
    const point = this.viewpoint.toMap(at);
    this.grabbed = item ? { item, offset: { x: item.x - point.x, y: item.y - point.y } } : null;
    return item !== undefined;
  }

  /** Moves the grabbed node. When it is dropped, it gets the nearest free place, and keeps it until the map is tidied up. */
  private drag(at: Point, isDropped: boolean): void {
    if (!this.grabbed) return;
    const { item, offset } = this.grabbed;
    const point = this.viewpoint.toMap(at);
    const to = { x: point.x + offset.x, y: point.y + offset.y };
    this.scene.drag(item, to);
    this.draw();
    if (isDropped) this.queueLayout(false, { id: item.id, ...to });
  }

  private queueLayout(tidy: boolean, dragged?: LayoutRequest["dragged"]): void {
    if (this.content) this.jobs.add(this.requestLayout(layoutId(this.content), tidy, dragged));
  }

  /** Does nothing if the map has switched to another layout meanwhile. */
  private *requestLayout(layout: string, tidy: boolean, dragged: LayoutRequest["dragged"]): Steps {
    // An empty map would make the worker forget the layout that the user had before in this topology.
    if (!this.content?.loaded || this.content.nodes.size + this.scene.items.size === 0) return;
    if (layout !== layoutId(this.content)) return;
    const { graph, folding, common } = this.content;
    const nodes = this.arrivals.ready(this.content.nodes, graph, folding);
    const index = new Map<string, number>();
    yield* each(nodes.keys(), (id, i) => index.set(id, i));
    const [drawn, hidden]: [number[], number[]] = [[], []];
    yield* each(index, ([id, from]) => {
      for (const server of graph.of(id).servers)
        (common.keys.has(edgeKey(id, server)) ? hidden : drawn).push(from, index.get(server) ?? from);
    });
    const described = yield* layoutNodes(nodes, folding, (label) => labelWidth(this.ctx, label));
    yield NEW_SLICE; // the worker gets a copy of all nodes
    const request = {
      layout,
      nodes: described,
      edges: Uint32Array.from([...drawn, ...hidden]),
      hidden: hidden.length / 2,
      tidy,
      dragged,
      aspect: this.aspect(),
    };
    this.lastRequest = this.reserve?.(request, this.lastRequest) ?? request;
    this.layout.request(this.lastRequest);
  }

  private *placed(request: LayoutRequest, reply: LayoutReply): Steps {
    if (request.dragged?.id === this.scene.held?.id) this.scene.held = null;
    if (!this.content || reply.layout !== layoutId(this.content)) return;
    const ids = request.nodes.map((node) => node.id);
    const edges: [string, string][] = [];
    for (let i = 0; i + 1 < request.edges.length; i += 2) {
      edges.push([ids[request.edges[i] ?? 0] ?? "", ids[request.edges[i + 1] ?? 0] ?? ""]);
    }
    const { nodes, graph, folding, common } = this.content;
    const before = this.viewpoint.beforeLayout();
    yield* this.scene.place(request.nodes, edges, reply, nodes, graph, folding, common);
    this.viewpoint.afterLayout(before, ids.filter((id) => nodes.has(id)).length === nodes.size, reply.fresh);
    this.draw();
    yield* this.refresh();
    if (reply.isDraft) this.queueLayout(false);
    const places = new Map<string, Point>();
    yield* each(ids, (id, i) => places.set(id, { x: reply.xy[2 * i] ?? 0, y: reply.xy[2 * i + 1] ?? 0 }));
    this.events.onPlaced(places, reply.gain, this.viewpoint.outside());
  }

  /** The first click of a double click can change or move the map. So the second one is ignored. */
  private click(at: Point, reachPx: number): void {
    const { clicked } = this;
    const atMs = performance.now();
    const isNear = clicked && Math.hypot(at.x - clicked.at.x, at.y - clicked.at.y) <= reachPx;
    if (isNear && atMs - clicked.atMs < DOUBLE_CLICK_MS) return;
    const what = this.elementAt(at, reachPx);
    const item = what && "id" in what ? this.scene.items.get(what.id) : undefined;
    this.clicked = item ? { item, at, atMs } : null;
    this.events.onSelect(what);
  }

  private doubleClick(at: Point): void {
    if (!this.clicked) this.viewpoint.zoom(at, 1.8, "fly");
    else if (!this.clicked.item.isCard) this.events.onFocus(this.clicked.item.id);
  }

  /** Ratio of width to height of the screen, whichever panel is open. Very wide or high maps would be hard to read. */
  private aspect(): number {
    const { viewport } = this.viewpoint;
    return viewport.width <= 1 ? ASPECT : Math.min(2.4, Math.max(0.5, aspectOf({ ...viewport, covered: 0 })));
  }

  /** The element at a screen position. Nodes have priority over edges, and edges over titles. */
  private elementAt(at: Point | null, reachPx: number): MapElement | null {
    if (!at) return null;
    const { zoom } = this.viewpoint.camera;
    const point = this.viewpoint.toMap(at);
    const radius = NODE_RADIUS * zoom;
    const area = this.scene.areaAt(point);
    const node = this.scene.hit(point, Math.max(NODE_REACH_PX, reachPx) / zoom);
    if (node) return { id: node.id };
    const isVisible = (edge: SceneEdge): boolean =>
      this.scene.isHighlighted(edge) || (radius >= DOT_RADIUS && !this.scene.common.keys.has(edge.key));
    const edge = this.scene.hitEdge(point, reachPx / zoom, isVisible);
    if (edge) return { source: edge.from.id, target: edge.to.id };
    return area && point.y < area.bounds.top + TITLE_HEIGHT ? { title: area.title } : null;
  }

  /** Requests a frame. Several calls result in one frame. */
  draw(): void {
    if (this.frame === 0) this.frame = requestAnimationFrame((nowMs) => this.drawNow(nowMs));
  }

  private drawNow(nowMs: number): void {
    this.frame = 0;
    const flying = this.viewpoint.tick(nowMs);
    const busy = this.scene.tick(nowMs);
    const { ctx, ratio, palette, scene, changeLayer } = this;
    const { camera, viewport } = this.viewpoint;
    const onScreen = (point: Point): Point => toScreen(camera, viewport, point);
    const drawList = buildDrawList(scene, camera, viewport);
    paint(
      { ...drawList, ctx, ratio, palette, scene, changeLayer, zoom: camera.zoom, onScreen },
      this.sprites,
    );
    if (flying || busy) this.draw();
  }
}

/**
 * Each topology has a layout for each arrangement. So the old places return if the user goes back. Filtered maps
 * have a layout of their own, so that their nodes are close together.
 */
function layoutId({ topologyId, arrangement, filter }: MapContent): string {
  return `${topologyId} ${arrangement} ${filter === "" ? "whole" : "filtered"}`;
}

function sameOptions(a: MapContent["options"], b: MapContent["options"]): boolean {
  const keys = Object.keys({ ...a, ...b });
  return keys.every((key) => a[key] === b[key]);
}
