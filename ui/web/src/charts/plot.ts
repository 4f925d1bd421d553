/** Draws one line with its axes. Only this file uses uPlot. */
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import type { Span } from "../history/axis";
import { formatClock, formatDay, MINUTE_MS } from "../history/times";
import { formatMetric } from "../model/format";
import type { Palette } from "../appearance/palette";
import { minorFont } from "../appearance/text";
import { columnsOf, loneIndexes, type Series } from "./series";

/** Distances in pixels between the line's area and the edges of a chart. They are the same for all charts, so that their times align. */
export const INSETS = { left: 78, right: 24, top: 7, bottom: 7 };

/** Height of the labels of the time axis, in pixels. */
export const TIME_AXIS_PX = 20;

const TIME_LABEL_GAP_PX = 80;

export interface Look {
  palette: Palette;
  /** Whether the time axis has labels. */
  hasTimes: boolean;
}

export interface Content {
  series: Series;
  span: Span;
  format: string;
  /** The values on the axis, from 0 to its end. */
  ticks: number[];
  width: number;
  height: number;
}

export class Plot {
  private readonly plot: uPlot;

  constructor(
    parent: HTMLElement,
    look: Look,
    private content: Content,
  ) {
    this.plot = new uPlot(this.options(look), columnsOf(content.series), parent);
  }

  update(content: Content): void {
    const { width, height } = content;
    this.content = content;
    if (width !== this.plot.width || height !== this.plot.height) this.plot.setSize({ width, height });
    this.plot.setData(columnsOf(content.series));
  }

  destroy(): void {
    this.plot.destroy();
  }

  private options({ palette, hasTimes }: Look): uPlot.Options {
    const axis = {
      stroke: palette.muted,
      font: minorFont(13),
      grid: { stroke: `${palette.areaLine}99`, width: 1 },
      ticks: { show: false },
    };
    return {
      width: this.content.width,
      height: this.content.height,
      ms: 1,
      padding: [INSETS.top, INSETS.right, INSETS.bottom, 0],
      legend: { show: false },
      // uPlot's cursor follows only the mouse, and only within one chart's samples. `TimeCursor.svelte` replaces it.
      cursor: { show: false },
      scales: {
        x: { range: () => [this.content.span.fromMs, this.content.span.toMs] },
        y: { range: () => [0, this.content.ticks.at(-1) ?? 1] },
      },
      axes: [
        {
          ...axis,
          size: hasTimes ? TIME_AXIS_PX : 0,
          gap: 7,
          space: TIME_LABEL_GAP_PX,
          values: (_plot, times, _axis, _space, stepMs) =>
            times.map((atMs) => (hasTimes ? timeLabel(atMs, stepMs) : "")),
        },
        {
          ...axis,
          size: INSETS.left,
          gap: 8,
          // The ticks already fit the height.
          space: 1,
          splits: () => this.content.ticks,
          values: (_plot, ticks) => ticks.map((value) => formatMetric(this.content.format, value)),
        },
      ],
      series: [
        {},
        {
          stroke: palette.accent,
          fill: `${palette.accent}24`,
          width: 1.5,
          points: {
            show: false,
            size: 4,
            fill: palette.accent,
            filter: ({ data }) => loneIndexes([...(data[1] ?? [])]),
          },
        },
      ],
    };
  }
}

/** Seconds appear only if the labels are less than a minute apart. Midnight is labelled with its day. */
function timeLabel(atMs: number, stepMs: number): string {
  const clock = formatClock(atMs);
  if (clock === "00:00:00") return formatDay(atMs);
  return stepMs < MINUTE_MS ? clock : clock.slice(0, 5);
}
