/**
 * Selects what to draw, and in how much detail. Nodes and edges outside the screen are skipped. Small nodes are drawn as dots
 * and their edges as hairlines, and the number of labels is limited.
 */
import { NODE_RADIUS } from "../layout/geometry";
import { toMap, type Camera, type Viewport } from "../scene/camera";
import { STYLES, weightOfStyle, WEIGHTS, type EdgeStyle } from "../appearance/edge-style";
import type { SceneArea, SceneEdge, SceneNode } from "../scene/elements";
import type { Scene } from "../scene/scene";

/** `dots`: coloured rectangles. `sprites`: images drawn in advance. `shapes`: full drawings with glyphs. */
export type DetailLevel = "dots" | "sprites" | "shapes";

/** Edges of one style. */
export interface EdgeGroup {
  style: EdgeStyle;
  edges: SceneEdge[];
}

/** What one frame shows. */
export interface DrawList {
  detail: DetailLevel;
  /** Node radius in pixels. */
  radius: number;
  /** The nodes with a shape, and those that are cards. */
  nodes: SceneNode[];
  cards: SceneNode[];
  areas: SceneArea[];
  /** Whether the nodes are so small that only some of them have room for a name. */
  isSparse: boolean;
  /**
   * Normal edges and highlighted edges. Both are grouped by style. The lowest weight comes first, so that thick lines are
   * drawn over thin ones.
   */
  edges: EdgeGroup[];
  highlightedEdges: EdgeGroup[];
  /** Edges of stale nodes. */
  staleEdges: SceneEdge[];
  /** Edges that are paler, because they are outside the focus. */
  fadedEdges: SceneEdge[];
  /** Whether normal edges may be wider than a hairline. More than {@link WIDE_EDGES_MAX} wide edges would be too slow. */
  wideEdges: boolean;
  /** Edges with this weight or a higher one may be thick. There are at most {@link WIDE_EDGES_MAX} of them. */
  thickFrom: number;
  arrows: boolean;
  /** The nodes that get a name if there is room, the most important first. */
  labels: SceneNode[];
  /** The edges that show their figures or their ports. */
  labelledEdges: SceneEdge[];
  /** Whether all of them show their ports, as in a picture. Otherwise only the highlighted ones do. */
  showsPorts?: boolean;
}

/** Nodes with a smaller radius in pixels are dots. Their edges are too close together to be selected. */
export const DOT_RADIUS = 5;
const SHAPES_MAX = 260;
/** Maximum number of edges that are wider than a hairline. Without a GPU, a wide line takes ten times as long to draw. */
const WIDE_EDGES_MAX = 300;
const ARROWS_MAX = 700;
/** Radii in pixels from which nodes are drawn in full, all nodes have names, figures appear, and nodes have sparklines. */
const FULL_RADIUS = 7;
const LABEL_RADIUS = 10;
const FIGURE_RADIUS = 14;
const SPARKLINE_RADIUS = 33;
const LABELS_MAX = 400;
const FAR_LABELS_MAX = 60;

/**
 * Nodes outside the screen are drawn too if they are at most this far away from it, because their labels may
 * be visible.
 */
const MARGIN_PX = 90;

/** Whether edges show their rate. */
export function hasFigures(radius: number): boolean {
  return radius >= FIGURE_RADIUS;
}

export function buildDrawList(scene: Scene, camera: Camera, viewport: Viewport): DrawList {
  const margin = MARGIN_PX / camera.zoom;
  const { x: left, y: top } = toMap(camera, viewport, { x: 0, y: 0 });
  const { x: right, y: bottom } = toMap(camera, viewport, { x: viewport.width, y: viewport.height });
  const radius = NODE_RADIUS * camera.zoom;
  const isSparse = radius < LABEL_RADIUS;
  const nodes: SceneNode[] = [];
  const cards: SceneNode[] = [];
  for (const item of scene.byImportance()) {
    if (item.x < left - margin || item.x > right + margin) continue;
    if (item.y < top - margin || item.y > bottom + margin) continue;
    (item.isCard ? cards : nodes).push(item);
  }
  const areas = scene.areas.filter(
    ({ bounds }) => bounds.left < right && bounds.right > left && bounds.top < bottom && bounds.bottom > top,
  );
  const ordinary = new Groups();
  const highlighted = new Groups();
  const marked = new Groups();
  const staleEdges: SceneEdge[] = [];
  const fadedEdges: SceneEdge[] = [];
  for (const edge of scene.edges) {
    const { box } = edge;
    if (box.left > right || box.right < left || box.top > bottom || box.bottom < top) continue;
    if (edge.from.presence <= 0 || edge.to.presence <= 0) continue;
    // The layer of the changes draws the edges that have a mark.
    if (scene.changes?.edges.has(edge.key)) marked.add(edge, edge.style);
    else if (scene.isHighlighted(edge)) highlighted.add(edge, edge.style);
    else if (scene.common.keys.has(edge.key)) continue;
    else if (edge.from.shade < 0.99 || edge.to.shade < 0.99) fadedEdges.push(edge);
    else if (edge.from.node.stale ?? edge.to.node.stale) staleEdges.push(edge);
    else ordinary.add(edge, edge.style);
  }
  const drawn = ordinary.size + staleEdges.length + fadedEdges.length;
  const withLabels = isSparse
    ? []
    : [...(hasFigures(radius) ? [...ordinary.all, ...marked.all] : []), ...highlighted.all];
  return {
    detail:
      radius < DOT_RADIUS ? "dots" : nodes.length > SHAPES_MAX || radius < FULL_RADIUS ? "sprites" : "shapes",
    radius,
    nodes,
    cards,
    areas,
    isSparse,
    edges: ordinary.all,
    highlightedEdges: highlighted.all,
    staleEdges,
    fadedEdges,
    wideEdges: drawn <= WIDE_EDGES_MAX && radius >= FULL_RADIUS,
    thickFrom: ordinary.heaviest(WIDE_EDGES_MAX),
    arrows: drawn <= ARROWS_MAX && radius >= FULL_RADIUS,
    labels: nodes.slice(0, radius < FULL_RADIUS ? FAR_LABELS_MAX : LABELS_MAX),
    labelledEdges: withLabels
      .flatMap(({ edges }) => edges)
      .filter(({ to }) => !to.isCard)
      .slice(-LABELS_MAX),
  };
}

/** Whether nodes with this radius in pixels have room for a sparkline. */
export function hasSparklines(radius: number): boolean {
  return radius >= SPARKLINE_RADIUS;
}

/** Groups edges by style. */
class Groups {
  readonly all: EdgeGroup[] = [];
  size = 0;
  private readonly byStyle: (EdgeGroup | undefined)[] = Array(STYLES);

  add(edge: SceneEdge, style: EdgeStyle): void {
    this.size += 1;
    const group = this.byStyle[style];
    if (group) return void group.edges.push(edge);
    const fresh = { style, edges: [edge] };
    this.byStyle[style] = fresh;
    this.all.push(fresh);
    this.all.sort((a, b) => weightOfStyle(a.style) - weightOfStyle(b.style));
  }

  /** The lowest weight such that at most `max` edges have this weight or a higher one. */
  heaviest(max: number): number {
    let room = max;
    let from = WEIGHTS;
    for (; from > 0; from--) {
      for (const { style, edges } of this.all) if (weightOfStyle(style) === from - 1) room -= edges.length;
      if (room < 0) break;
    }
    return from;
  }
}
