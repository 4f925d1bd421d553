/**
 * The interactive map on a canvas. Connects the camera, the frame loop, the pointer and the layout worker. Draws only after a
 * change.
 */
import { ASPECT } from "../layout/arrange";
import { LayoutClient } from "../layout/client";
import { NODE_RADIUS, type Point } from "../layout/geometry";
import type { LayoutReply, LayoutRequest } from "../layout/messages";
import type { StatsByEdge } from "../model/edges";
import { newOnMap, type Folding } from "../model/folding";
import { Graph } from "../model/graph";
import type { FillLevel } from "../model/metrics";
import type { NodeSummary } from "../model/protocol";
import { each, type JobQueue, type Steps } from "../model/steps";
import type { LineMode } from "../model/url";
import {
  aspectOf,
  interpolate,
  fit,
  panBy,
  reveal,
  toMap,
  toScreen,
  zoomAt,
  type Camera,
  type Viewport,
} from "./camera";
import { TITLE_HEIGHT } from "./areas";
import { Arrivals } from "./arrivals";
import type { SceneEdge, SceneNode } from "./elements";
import type { Focus } from "./focus";
import { Sprites } from "./nodes";
import { paint } from "./paint";
import { PALETTES, type ThemeName } from "./palette";
import { areBoxesClosed, buildDrawList, DOT_RADIUS, hasSparklines, isDrawn } from "./draw-list";
import { Gestures } from "./gestures";
import { labelWidth } from "./labels";
import { layoutNodes } from "./request";
import { easeInOut, Scene } from "./scene";
import { cameraAt, spotOf } from "./spot";

/** A node, an edge, or the title of a box. */
export type MapElement = { id: string } | { source: string; target: string } | { title: string };

export interface MapEvents {
  /** `at` is the position of the pointer in CSS pixels. */
  onHover(what: MapElement | null, at: Point): void;
  /** A click on an element, or on the background (`null`). */
  onSelect(what: MapElement | null): void;
  /**
   * Called after each layout, with the positions of the nodes, the possible improvement (`gain` in {@link LayoutReply}), and
   * the number of nodes outside the screen.
   */
  onPlaced(places: ReadonlyMap<string, Point>, gain: number, outside: number): void;
  /** The whole map is visible again. */
  onFit(): void;
  /** The camera has stopped at another spot: see `spot.ts`. Empty if it shows the whole map. */
  onSpot(spot: string): void;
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
  grouping: string;
  /** The search that hides all other nodes. Empty if there is none. */
  filter: string;
  /** The options by which the peer selected the nodes. */
  options: Readonly<Record<string, string>>;
}

const ORIGIN: Point = { x: 0, y: 0 };

/** Maximum distance in pixels between an edge and the pointer that selects it. For touch it is larger. */
const EDGE_REACH_PX = 6;
const EDGE_REACH_COARSE_PX = 16;

/** Minimum distance between a revealed node and the sides of the map. */
const REVEAL_MARGIN_PX = 60;

const CAMERA_MS = 320;
/** The camera has stopped if it gets no new goal for this time. Browsers limit how often the address may change. */
const REST_MS = 400;
const ZOOM_STEP = 1.35;
/** Maximum number of topologies whose camera is kept for the next visit. When there are more, all cameras are dropped. */
const CAMERAS_MAX = 32;

export class MapView {
  readonly scene = new Scene();
  private readonly ctx: CanvasRenderingContext2D;
  private readonly sprites = new Sprites();
  private palette = PALETTES.light;
  private readonly layout = new LayoutClient((request, reply) => this.jobs.add(this.placed(request, reply)));
  private readonly arrivals = new Arrivals(() => this.queueLayout(false));
  private readonly gestures: Gestures;
  /** The cameras that the user has moved, by layout. */
  private readonly cameras = new Map<string, Camera>();
  private camera: Camera = { x: 0, y: 0, zoom: 1 };
  private flight: { from: Camera; to: Camera; startMs: number } | null = null;
  private viewport: Viewport = { width: 1, height: 1, covered: 0 };
  private ratio = 1;
  private content: MapContent | null = null;
  private fillLevels: ReadonlyMap<string, FillLevel> = new Map();
  private frame = 0;
  private grabbed: { item: SceneNode; offset: Point } | null = null;
  /** Whether the camera was set for the current topology. */
  private framed = false;
  /** Whether the user has moved or zoomed the map since it was last fitted. */
  private touched = false;
  /** Set when the options have changed. Then the whole map is shown after the next layout, unless `touched` is set. */
  private refit = false;
  /** The spot in the address of the page. */
  private spot = "";
  private restTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly canvas: HTMLCanvasElement,
    private readonly jobs: JobQueue,
    private readonly events: MapEvents,
  ) {
    const ctx = canvas.getContext("2d", { alpha: false });
    if (!ctx) throw new Error("this browser does not support the 2D canvas");
    this.ctx = ctx;
    this.gestures = new Gestures(canvas, {
      pan: (dx, dy) => this.touch(panBy(this.camera, dx, dy)),
      grab: (at) => this.grab(at),
      drag: (at, isDropped) => this.drag(at, isDropped),
      zoom: (anchor, factor) => this.touch(zoomAt(this.camera, this.viewport, anchor, factor)),
      point: (at) => this.events.onHover(this.elementAt(at, EDGE_REACH_PX), at ?? ORIGIN),
      click: (at, coarse) => this.click(at, coarse ? EDGE_REACH_COARSE_PX : EDGE_REACH_PX),
      doubleClick: (at) => {
        this.touched = true;
        this.fly(zoomAt(this.camera, this.viewport, at, 1.8));
      },
    });
  }

  destroy(): void {
    cancelAnimationFrame(this.frame);
    clearTimeout(this.restTimer);
    this.gestures.release();
    this.layout.close();
  }

  resize(width: number, height: number, ratio: number): void {
    // Drawing at a higher resolution is slower, but hardly looks better.
    this.ratio = Math.min(2, ratio);
    this.viewport = { ...this.viewport, width, height };
    this.canvas.width = Math.round(width * this.ratio);
    this.canvas.height = Math.round(height * this.ratio);
    if (!this.framed) this.frameAll();
    else if (!this.touched) this.fitAtOnce();
    this.draw();
  }

  /** Sets the width that a panel covers at the right. The map does not move, except to keep the selection visible. */
  cover(pixels: number): void {
    // The camera position is shown at the centre of the free area. This centre moves by `shift`, so the camera position
    // moves by the same distance. Then all nodes stay in place on the screen.
    const shift = (pixels - this.viewport.covered) / 2;
    const shifted = (camera: Camera): Camera => ({ ...camera, x: camera.x - shift / camera.zoom });
    this.viewport = { ...this.viewport, covered: pixels };
    this.camera = shifted(this.camera);
    if (this.flight)
      this.flight = { ...this.flight, from: shifted(this.flight.from), to: shifted(this.flight.to) };
    this.revealSelected();
    // The map has made room for the panel, so it returns when the panel closes.
    if (shift < 0 && !this.touched && this.outside() > 0) this.fit();
    this.draw();
  }

  setTheme(theme: ThemeName): void {
    this.palette = PALETTES[theme];
    this.sprites.clear();
    this.draw();
  }

  /** Sets the current time by the peer's clock. The ages on the map are computed with it. */
  setClock(clockMs: number): void {
    if (this.scene.setClock(clockMs)) this.draw();
    if (this.scene.sample() && hasSparklines(NODE_RADIUS * this.camera.zoom)) this.draw();
  }

  setReducedMotion(reduced: boolean): void {
    this.scene.reducedMotion = reduced;
  }

  setContent(content: MapContent): void {
    const before = this.content;
    this.content = content;
    if (before && before.topologyId !== content.topologyId) this.switchTopology(layoutId(before));
    const same = before?.topologyId === content.topologyId;
    if (!same || before.folding !== content.folding) {
      const isRegrouped = same && before.grouping !== content.grouping;
      const isOtherChoice =
        same && (before.filter !== content.filter || !sameOptions(before.options, content.options));
      this.refit ||= isRegrouped || isOtherChoice;
      const waiting = [...this.scene.newIds].filter((id) => content.folding.shown.has(id));
      const found = same && !isOtherChoice ? newOnMap(before.folding, content.folding) : [];
      this.scene.newIds = new Set([...waiting, ...found]);
      // On a filtered map, most edges lead to hidden nodes, so waiting would not help.
      if (!same || isRegrouped || isOtherChoice || content.filter !== "") this.arrivals.clear();
      else this.arrivals.update(before.folding, content.folding);
      const isOtherFilter = same && before.filter !== content.filter;
      if (isRegrouped || isOtherFilter) this.touched = false;
      this.queueLayout(isOtherFilter && content.filter !== "");
    }
    if (!same) this.draw();
    this.jobs.add(this.refresh());
  }

  /**
   * Shows the spot of a link. If the map is not there yet, this becomes its first camera. Call this also when the link gets another
   * layout, so that it does not get a spot of the old one.
   */
  setSpot(spot: string): void {
    clearTimeout(this.restTimer);
    const camera = spot !== this.spot && cameraAt(spot, this.scene.items);
    this.spot = spot;
    if (camera) this.touch(camera);
  }

  setFillLevels(fillLevels: ReadonlyMap<string, FillLevel>): void {
    if (fillLevels.size + this.fillLevels.size === 0) return;
    this.fillLevels = fillLevels;
    this.jobs.add(this.refresh());
  }

  /** Changes how edges look. Nothing moves. */
  setEdgeStats(edgeStats: StatsByEdge, lines: LineMode): void {
    this.jobs.add(this.styleEdges(edgeStats, lines));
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
      this.revealSelected();
    if (focus.keyboard !== null && focus.keyboard !== before.keyboard) this.reveal([focus.keyboard]);
    this.draw();
  }

  fit(): void {
    const bounds = this.scene.bounds();
    this.touched = false;
    if (bounds) this.fly(fit(bounds, this.viewport));
    this.events.onFit();
  }

  /** The colour that a node has on this map, or would have if it were on the map. */
  colourOf(node: NodeSummary, theme: ThemeName): string {
    const palette = PALETTES[theme];
    return palette.groups[this.scene.colourOf(node)] ?? palette.neutral;
  }

  /** Whether a node will be on the screen when all animations have ended. */
  isOnScreen(item: SceneNode): boolean {
    const camera = this.flight?.to ?? this.camera;
    const { width, height } = this.viewport;
    const { x, y } = toScreen(camera, this.viewport, item.to);
    return Math.min(x, y, width - x, height - y) >= NODE_RADIUS * camera.zoom;
  }

  zoomIn(): void {
    this.zoomBy(ZOOM_STEP);
  }

  zoomOut(): void {
    this.zoomBy(1 / ZOOM_STEP);
  }

  tidy(): void {
    this.events.onTidy();
    this.queueLayout(true);
  }

  private *refresh(): Steps {
    if (this.content && (yield* this.scene.refresh(this.content.nodes, this.fillLevels))) this.draw();
  }

  private *styleEdges(edgeStats: StatsByEdge, lines: LineMode): Steps {
    if (yield* this.scene.setEdgeStats(edgeStats, lines)) this.draw();
  }

  private grab(at: Point): boolean {
    const what = this.elementAt(at, 0);
    const item = what && "id" in what ? this.scene.items.get(what.id) : undefined;
    const point = toMap(this.camera, this.viewport, at);
    this.grabbed = item ? { item, offset: { x: item.x - point.x, y: item.y - point.y } } : null;
    return item !== undefined;
  }

  /** Moves the grabbed node. When it is dropped, it gets the nearest free place, and keeps it until the map is tidied up. */
  private drag(at: Point, isDropped: boolean): void {
    if (!this.grabbed) return;
    const { item, offset } = this.grabbed;
    const point = toMap(this.camera, this.viewport, at);
    const to = { x: point.x + offset.x, y: point.y + offset.y };
    this.scene.drag(item, to);
    this.draw();
    if (isDropped) this.queueLayout(false, { id: item.id, ...to });
  }

  private zoomBy(factor: number): void {
    this.touched = true;
    const goal = this.flight?.to ?? this.camera;
    const middle = toScreen(goal, this.viewport, goal);
    this.fly(zoomAt(goal, this.viewport, middle, factor));
  }

  private switchTopology(before: string): void {
    if (this.touched) this.cameras.set(before, this.camera);
    else this.cameras.delete(before);
    if (this.cameras.size > CAMERAS_MAX) this.cameras.clear();
    this.scene.clear();
    this.framed = false;
    this.touched = false;
    this.refit = false;
    this.flight = null;
  }

  private queueLayout(tidy: boolean, dragged?: LayoutRequest["dragged"]): void {
    if (this.content) this.jobs.add(this.requestLayout(layoutId(this.content), tidy, dragged));
  }

  /** Does nothing if the map has switched to another layout meanwhile. */
  private *requestLayout(layout: string, tidy: boolean, dragged: LayoutRequest["dragged"]): Steps {
    // An empty map would make the worker forget the layout that the user had before in this topology.
    if (!this.content?.loaded || this.content.nodes.size + this.scene.items.size === 0) return;
    if (layout !== layoutId(this.content)) return;
    const { graph, folding } = this.content;
    const nodes = this.arrivals.ready(this.content.nodes, graph, folding);
    const index = new Map([...nodes.keys()].map((id, i) => [id, i]));
    const edges: number[] = [];
    yield* each(index, ([id, from]) => {
      for (const server of graph.of(id).servers) edges.push(from, index.get(server) ?? from);
    });
    this.layout.request({
      layout,
      nodes: yield* layoutNodes(nodes, folding, (label) => labelWidth(this.ctx, label)),
      edges: Uint32Array.from(edges),
      tidy,
      dragged,
      aspect: this.aspect(),
    });
  }

  private *placed(request: LayoutRequest, reply: LayoutReply): Steps {
    if (request.dragged?.id === this.scene.held?.id) this.scene.held = null;
    if (!this.content || reply.layout !== layoutId(this.content)) return;
    const ids = request.nodes.map((node) => node.id);
    const edges: [string, string][] = [];
    for (let i = 0; i + 1 < request.edges.length; i += 2) {
      edges.push([ids[request.edges[i] ?? 0] ?? "", ids[request.edges[i + 1] ?? 0] ?? ""]);
    }
    const { nodes, graph, folding } = this.content;
    const whole = this.outside() === 0;
    const selected = this.selectedItem();
    const before = selected && { x: selected.x, y: selected.y };
    yield* this.scene.place(request.nodes, edges, reply, nodes, graph, folding);
    const empty = this.scene.items.size === 0;
    if (!this.framed && !empty) this.frameAll();
    else if (this.refit && !empty && ids.length === nodes.size) this.fitAnew();
    else if (reply.fresh && !empty) this.follow(before, whole);
    this.draw();
    yield* this.refresh();
    if (reply.isDraft) this.queueLayout(false);
    const places = new Map<string, Point>();
    yield* each(ids, (id, i) => places.set(id, { x: reply.xy[2 * i] ?? 0, y: reply.xy[2 * i + 1] ?? 0 }));
    this.events.onPlaced(places, reply.gain, this.outside());
  }

  /**
   * Moves the camera after a new layout. A selected node stays where it was on the screen. If no node is selected and the
   * whole map was visible before, the whole map is shown again. Otherwise the camera does not move.
   */
  private follow(before: Point | undefined, whole: boolean): void {
    const after = this.selectedItem()?.to;
    const { camera } = this;
    if (before && after)
      this.fly({ ...camera, x: camera.x + after.x - before.x, y: camera.y + after.y - before.y });
    else if (whole) this.fit();
  }

  /** Shows the whole map after a change of options, unless the user has moved or zoomed it. */
  private fitAnew(): void {
    this.refit = false;
    if (this.touched) return this.reportSpot();
    // The filter of a link arrives after its first map.
    const linked = cameraAt(this.spot, this.scene.items);
    if (linked) this.touch(linked);
    else this.fit();
  }

  private fitAtOnce(): void {
    const bounds = this.scene.bounds();
    if (!bounds) return;
    this.move(fit(bounds, this.viewport));
    this.events.onFit();
  }

  private selectedItem(): SceneNode | undefined {
    const { selected } = this.scene.focus;
    return selected === null ? undefined : this.scene.items.get(selected);
  }

  /** Sets the first camera of a topology: that of the link, that of the last visit, or one that shows the whole map. */
  private frameAll(): void {
    const bounds = this.scene.bounds();
    if (!bounds || !this.content || this.viewport.width <= 1) return;
    const left = cameraAt(this.spot, this.scene.items) ?? this.cameras.get(layoutId(this.content));
    this.move(left ?? fit(bounds, this.viewport));
    this.touched = left !== undefined;
    this.framed = true;
  }

  /** Number of nodes that will not be completely on the screen when all animations have ended. */
  private outside(): number {
    let count = 0;
    for (const item of this.scene.items.values()) {
      if (!this.isOnScreen(item) && !item.gone) count += 1;
    }
    return count;
  }

  /** Keeps the selection beside the details. If the user has not moved the map, its neighbours stay visible too where possible. */
  private revealSelected(): void {
    const item = this.selectedItem();
    const edge = this.scene.selectedEdge;
    const neighbours = this.touched ? [] : [...this.scene.emphasis.nodes];
    if (item) this.reveal([...neighbours, item.id]);
    else if (edge) this.reveal([edge.from.id, edge.to.id]);
  }

  /** Moves the camera as little as possible, so that nodes are visible. If not all of them fit, the last ones win. */
  private reveal(ids: readonly string[]): void {
    const points = ids.flatMap((id) => this.scene.items.get(id)?.to ?? []);
    const goal = points.reduce<Camera>(
      (camera, point) => reveal(camera, this.viewport, point, REVEAL_MARGIN_PX),
      this.flight?.to ?? this.camera,
    );
    if (goal.x !== this.camera.x || goal.y !== this.camera.y) this.fly(goal);
  }

  /** A click on a closed box shows its nodes. Other clicks select something. */
  private click(at: Point, reachPx: number): void {
    const what = this.elementAt(at, reachPx);
    const area = this.isClosed() ? this.scene.areaAt(toMap(this.camera, this.viewport, at)) : null;
    if (what || !area) return this.events.onSelect(what);
    this.touched = true;
    this.fly(fit(area.bounds, this.viewport));
  }

  private isClosed(): boolean {
    return areBoxesClosed(NODE_RADIUS * this.camera.zoom, this.scene.areas.length);
  }

  /** Ratio of width to height of the free part of the screen. Very wide or high maps would be hard to read. */
  private aspect(): number {
    return this.viewport.width <= 1 ? ASPECT : Math.min(2.4, Math.max(0.5, aspectOf(this.viewport)));
  }

  /** The element at a screen position. Nodes have priority over edges, and edges over titles. */
  private elementAt(at: Point | null, reachPx: number): MapElement | null {
    if (!at) return null;
    const { zoom } = this.camera;
    const point = toMap(this.camera, this.viewport, at);
    const radius = NODE_RADIUS * zoom;
    const area = this.scene.areaAt(point);
    const isCovered = area !== null && this.isClosed();
    const node = this.scene.hit(point, 5 / zoom);
    if (node && (!isCovered || radius >= DOT_RADIUS || this.scene.standsOut(node))) return { id: node.id };
    const hasEdges = radius >= DOT_RADIUS && !this.isClosed();
    const isVisible = (edge: SceneEdge): boolean =>
      this.scene.isHighlighted(edge) || (hasEdges && isDrawn(edge, radius));
    const edge = this.scene.hitEdge(point, reachPx / zoom, isVisible);
    if (edge) return { source: edge.from.id, target: edge.to.id };
    return area && point.y < area.bounds.top + TITLE_HEIGHT ? { title: area.title } : null;
  }

  private touch(camera: Camera): void {
    this.touched = true;
    this.move(camera);
  }

  private move(camera: Camera): void {
    this.flight = null;
    this.camera = camera;
    this.reportSpot();
    this.draw();
  }

  private fly(to: Camera): void {
    if (this.scene.reducedMotion) return this.move(to);
    this.flight = { from: this.camera, to, startMs: performance.now() };
    this.reportSpot();
    this.draw();
  }

  private reportSpot(): void {
    clearTimeout(this.restTimer);
    this.restTimer = setTimeout(() => {
      const spot = this.touched ? spotOf(this.flight?.to ?? this.camera, this.scene.items) : "";
      // Before a refit, the spot of the link is still needed.
      if (this.framed && !this.refit && spot !== this.spot) this.events.onSpot((this.spot = spot));
    }, REST_MS);
  }

  /** Requests a frame. Several calls result in one frame. */
  private draw(): void {
    if (this.frame === 0) this.frame = requestAnimationFrame((nowMs) => this.drawNow(nowMs));
  }

  private drawNow(nowMs: number): void {
    this.frame = 0;
    const flying = this.tickFlight(nowMs);
    const busy = this.scene.tick(nowMs);
    const { ctx, ratio, palette, scene, camera, viewport } = this;
    const onScreen = (point: Point): Point => toScreen(camera, viewport, point);
    const drawList = buildDrawList(scene, camera, viewport);
    paint({ ...drawList, ctx, ratio, palette, scene, zoom: camera.zoom, onScreen }, this.sprites);
    if (flying || busy) this.draw();
  }

  private tickFlight(nowMs: number): boolean {
    if (!this.flight) return false;
    const t = Math.min(1, Math.max(0, (nowMs - this.flight.startMs) / CAMERA_MS));
    this.camera = interpolate(this.flight.from, this.flight.to, easeInOut(t));
    if (t >= 1) this.flight = null;
    return t < 1;
  }
}

/**
 * Each topology has a layout for each grouping. So the old places return if the user returns to a grouping. Filtered maps
 * have a layout of their own, so that their nodes are close together.
 */
function layoutId({ topologyId, grouping, filter }: MapContent): string {
  return `${topologyId} ${grouping} ${filter === "" ? "whole" : "filtered"}`;
}

function sameOptions(a: MapContent["options"], b: MapContent["options"]): boolean {
  const keys = Object.keys({ ...a, ...b });
  return keys.every((key) => a[key] === b[key]);
}
