/** Small additions to a node: badges, the value of its metric, and its sparkline. */
import type { Point } from "../layout/geometry";
import { formatMetric, formatMetricShort } from "../../core/format";
import { cpuOf } from "../../core/model/metrics";
import { hasSparklines } from "./draw-list";
import type { SceneNode } from "../scene/elements";
import type { Frame } from "./frame";
import { colourOf } from "./nodes";
import { labelFont, TEXT_PX_MIN, textWidth } from "../appearance/text";

/** Radius in pixels from which a node has room for a value with its unit below it. */
const TWO_LINES_RADIUS = 13;

export function drawMarks(frame: Frame): void {
  const { ctx, scene, palette, radius, isSparse, detail } = frame;
  ctx.textAlign = "center";
  ctx.textBaseline = "middle";
  for (const item of frame.labels) {
    const { x, y } = frame.onScreen(item);
    const corner = (side: number): Point => ({ x: x + side * radius, y: y - radius * 0.75 });
    ctx.globalAlpha = item.shade * item.presence;
    if (item.status.isInTrouble) drawBadge(frame, corner(-0.85), "!", colourOf(item, palette));
    else if (item.newSinceMs !== null && !scene.changes?.nodes.has(item.id))
      drawBadge(frame, corner(-0.8), "", palette.accent);
    if (detail === "dots") continue;
    const beyond = scene.emphasis.beyond.get(item.id);
    if (beyond) drawBadge(frame, { x: x + radius + 5, y: y + radius * 0.6 }, `+${beyond}`, palette.muted);
    drawCommonEdges(frame, item);
    if (!isSparse) drawMetric(frame, item, { x, y: y - (item.status.stack ? radius * 0.15 : 0) });
  }
  for (const item of frame.cards) {
    ctx.globalAlpha = item.shade * item.presence;
    if (!isSparse) drawCommonEdges(frame, item);
  }
  ctx.globalAlpha = 1;
}

/** Counts the clients and the servers of a hub whose edges are not drawn. */
function drawCommonEdges(frame: Frame, item: SceneNode): void {
  const { clients = 0, servers = 0 } = frame.scene.common.hubs.get(item.id) ?? {};
  if (clients + servers === 0) return;
  const { x, y } = frame.onScreen(item);
  const { areaLine, text } = frame.palette;
  const aside = item.halfWidth * frame.zoom + (item.isCard ? -12 : 17);
  const height = item.isCard ? y - frame.radius - 3 : y - 0.1 * frame.radius;
  if (clients > 0) drawBadge(frame, { x: x - aside, y: height }, `${clients} →`, areaLine, text);
  if (servers > 0) drawBadge(frame, { x: x + aside, y: height }, `→ ${servers}`, areaLine, text);
}

/** A text on a round background. Without a text, this is a dot. */
function drawBadge(
  { ctx, palette }: Frame,
  { x, y }: Point,
  text: string,
  colour: string,
  ink = palette.surface,
): void {
  const font = labelFont(TEXT_PX_MIN);
  const halfHeight = text === "" ? 4 : 6.5;
  const halfWidth = Math.max(halfHeight, textWidth(ctx, font, text) / 2 + 3);
  ctx.beginPath();
  ctx.roundRect(x - halfWidth, y - halfHeight, 2 * halfWidth, 2 * halfHeight, halfHeight);
  ctx.fillStyle = colour;
  ctx.fill();
  ctx.font = font;
  ctx.fillStyle = ink;
  ctx.fillText(text, x, y + 0.5);
}

function drawMetric(frame: Frame, item: SceneNode, { x, y }: Point): void {
  const { ctx, palette, radius } = frame;
  const metric = metricOf(item, radius);
  if (!metric) return;
  const hasLine = hasSparklines(radius) && item.history.length > 1;
  const size = Math.max(TEXT_PX_MIN, Math.min(14, radius * 0.42));
  // A percentage fits into one line. Other units get their own line if there is room.
  const lines =
    metric.format === "percent" || hasLine || radius < TWO_LINES_RADIUS
      ? [formatMetricShort(metric.format, metric.value)]
      : formatMetric(metric.format, metric.value).split(" ");
  const firstY = y + (hasLine ? -0.3 * radius : 0.5) - ((lines.length - 1) * (size + 1)) / 2;
  ctx.font = labelFont(size);
  ctx.fillStyle = palette.text;
  lines.forEach((line, i) => ctx.fillText(line, x, firstY + i * (size + 1)));
  if (!hasLine) return;
  const highest = Math.max(...item.history) || 1;
  ctx.beginPath();
  item.history.forEach((value, i) =>
    ctx.lineTo(
      x + radius * 1.2 * (i / (item.history.length - 1) - 0.5),
      y + radius * 0.45 * (1 - value / highest),
    ),
  );
  ctx.strokeStyle = colourOf(item, palette);
  ctx.lineWidth = 1.5;
  ctx.stroke();
}

/** The value inside a node: that of the chosen metric. If none is chosen, very large nodes show their CPU usage. */
export function metricOf(
  { level, node }: SceneNode,
  radius: number,
): { format: string; value: number } | undefined {
  return level ?? (hasSparklines(radius) ? cpuOf(node) : undefined);
}
