/** Draws the edges with their arrows. */
import { endDirection } from "../layout/curve";
import {
  isFading,
  isFailing,
  isOneSided,
  weightOfStyle,
  widthOf,
  type EdgeStyle,
} from "../appearance/edge-style";
import type { SceneEdge } from "../scene/elements";
import type { Frame } from "./frame";

const EDGE_ALPHA = 0.75;
const HAIRLINE = 1;

/** Opacity of edges without recent connections, relative to other edges. */
const FADING_SHARE = 0.4;

/** If more edges than this are highlighted, they are drawn as hairlines without arrows. */
const HIGHLIGHTED_WIDE_MAX = 300;

type Curved = Pick<SceneEdge, "curve">;

/** How a group of edges is drawn. */
interface Pen {
  colour: string;
  alpha: number;
  width: number;
  /** Lengths of the dashes and the gaps between them, in pixels. */
  dashes?: number[];
  arrows: "none" | "filled" | "open";
}

/** Draws all edges that are not highlighted. */
export function drawLines(frame: Frame): void {
  const plain: Pen = {
    colour: frame.palette.edge,
    alpha: frame.detail === "dots" ? 0.55 : EDGE_ALPHA,
    width: frame.wideEdges ? Math.min(1.8, Math.max(HAIRLINE, 1.3 * frame.zoom)) : HAIRLINE,
    arrows: frame.arrows ? "filled" : "none",
  };
  const faded = frame.fadedEdges.reduce((least, { from, to }) => Math.min(least, from.shade, to.shade), 1);
  drawCurves(frame, frame.fadedEdges, { ...plain, alpha: plain.alpha * faded, arrows: "none" });
  for (const { style, edges } of frame.edges) drawCurves(frame, edges, penOf(frame, style, plain));
  // Dashed lines are as slow as wide ones, so they are only used if there are few edges.
  drawCurves(frame, frame.staleEdges, {
    ...plain,
    alpha: plain.alpha * 0.7,
    dashes: frame.wideEdges ? [4, 4] : [],
  });
}

export function drawHighlightedLines(frame: Frame): void {
  const isFew =
    frame.highlightedEdges.reduce((sum, { edges }) => sum + edges.length, 0) <= HIGHLIGHTED_WIDE_MAX;
  for (const { style, edges } of frame.highlightedEdges) {
    drawCurves(frame, edges, {
      colour: frame.palette.accent,
      alpha: isFew ? 1 : 0.6,
      width: isFew ? Math.max(1.6, widthOf(weightOfStyle(style), frame.zoom)) : HAIRLINE,
      arrows: !isFew ? "none" : isOneSided(style) ? "open" : "filled",
    });
  }
}

function penOf({ palette, thickFrom, zoom }: Frame, style: EdgeStyle, { alpha, width, arrows }: Pen): Pen {
  const weight = weightOfStyle(style);
  return {
    colour: isFailing(style) ? palette.danger : (palette.weights[weight] ?? palette.edge),
    alpha: Math.min(1, alpha + 0.06 * weight) * (isFading(style) ? FADING_SHARE : 1),
    width: weight === 0 || weight < thickFrom ? width : Math.max(width, widthOf(weight, zoom)),
    arrows: arrows !== "none" && isOneSided(style) ? "open" : arrows,
  };
}

export function drawCurves(frame: Frame, edges: readonly Curved[], pen: Pen): void {
  const { ctx } = frame;
  ctx.globalAlpha = pen.alpha;
  ctx.strokeStyle = ctx.fillStyle = pen.colour;
  ctx.lineWidth = pen.width;
  ctx.lineCap = "butt";
  ctx.setLineDash(pen.dashes ?? []);
  strokeCurves(frame, edges);
  ctx.setLineDash([]);
  ctx.lineWidth = Math.max(1.2, Math.min(2.5, pen.width));
  if (pen.arrows !== "none") for (const edge of edges) drawArrow(frame, edge, pen);
  ctx.globalAlpha = 1;
}

function strokeCurves({ ctx, zoom, onScreen }: Frame, edges: readonly Curved[]): void {
  const origin = onScreen({ x: 0, y: 0 });
  ctx.beginPath();
  for (const { curve } of edges) {
    const x = (i: number): number => (curve[i] ?? 0) * zoom + origin.x;
    const y = (i: number): number => (curve[i + 1] ?? 0) * zoom + origin.y;
    ctx.moveTo(x(0), y(0));
    for (let i = 2; i + 5 < curve.length; i += 6)
      ctx.bezierCurveTo(x(i), y(i), x(i + 2), y(i + 2), x(i + 4), y(i + 4));
  }
  ctx.stroke();
}

/** An open arrow is made of two lines. It marks an edge that only one end reports. */
function drawArrow({ ctx, zoom, onScreen }: Frame, { curve }: Curved, { width, arrows }: Pen): void {
  const length = (5.5 + width) * Math.min(1.3, Math.max(0.7, zoom));
  const tip = onScreen({ x: curve.at(-2) ?? 0, y: curve.at(-1) ?? 0 });
  const { x, y } = endDirection(curve);
  const corner = (ahead: number, aside: number): void =>
    ctx.lineTo(tip.x + x * ahead - y * aside, tip.y + y * ahead + x * aside);
  ctx.beginPath();
  corner(-length, length * 0.55);
  // A thick line must not extend beyond the tip of its arrow.
  corner(arrows === "open" ? 1 : Math.max(2, width), 0);
  corner(-length, -length * 0.55);
  if (arrows === "open") ctx.stroke();
  else ctx.fill();
}
