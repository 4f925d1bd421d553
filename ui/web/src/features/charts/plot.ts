/** Draws lines with their axes. Only this file uses uPlot. */
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import type { Span } from "../history/axis";
import { formatClock, formatDay, MINUTE_MS } from "../../core/times";
import { formatMetric } from "../../core/format";
import type { Palette } from "../../map/appearance/palette";
import { minorFont } from "../../map/appearance/text";
import { loneIndexes } from "./series";

/** Distances in pixels between the line's area and the edges of a chart. They are the same for all charts, so that their times align. */
export const INSETS = { left: 72, right: 16, top: 7, bottom: 7 };

/** Height of the labels of the time axis, in pixels. */
export const TIME_AXIS_PX = 20;

const TIME_LABEL_GAP_PX = 80;

/** For the lines after the first. They are visible in both themes, and neighbours differ in brightness. */
const COLOURS = [
  "#e69f00",
  "#009e73",
  "#cc79a7",
  "#56b4e9",
  "#b8621b",
  "#9467d8",
  "#9bb53a",
  "#2a8fa3",
  "#e58a8a",
  "#8a94a9",
];

export function coloursOf(palette: Palette, count: number): string[] {
  return Array.from({ length: count }, (_, i) => COLOURS[(i - 1) % COLOURS.length] ?? palette.accent);
}

export interface Look {
  palette: Palette;
  /** One for each line. */
  colours: readonly string[];
  isStacked: boolean;
}

export interface Content {
  /** See `columnsOf`. */
  columns: uPlot.AlignedData;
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
    this.plot = new uPlot(this.options(look), content.columns, parent);
  }

  update(content: Content): void {
    const { width, height } = content;
    this.content = content;
    if (width !== this.plot.width || height !== this.plot.height) this.plot.setSize({ width, height });
    this.plot.setData(content.columns);
  }

  destroy(): void {
    this.plot.destroy();
  }

  private options({ palette, colours, isStacked }: Look): uPlot.Options {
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
          size: TIME_AXIS_PX,
          gap: 7,
          space: TIME_LABEL_GAP_PX,
          values: (_plot, times, _axis, _space, stepMs) => times.map((atMs) => timeLabel(atMs, stepMs)),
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
        ...colours.map((colour) => lineOf(colour, isStacked ? "b0" : colours.length === 1 ? "24" : "00")),
        ...(isStacked ? [] : colours.map(peaksOf)),
      ],
      // The area of a stacked line ends at the line below it.
      bands: isStacked ? colours.slice(1).map((_, i) => ({ series: [i + 2, i + 1] })) : [],
    };
  }
}

/** `opacity` is that of the area below the line, in two hexadecimal digits. */
function lineOf(colour: string, opacity: string): uPlot.Series {
  const filter = ({ data }: uPlot, index: number): number[] => loneIndexes([...(data[index] ?? [])]);
  return {
    stroke: colour,
    fill: colour + opacity,
    width: 1.5,
    points: { show: false, size: 4, fill: colour, filter },
  };
}

function peaksOf(colour: string): uPlot.Series {
  return { width: 0, fill: `${colour}18`, points: { show: false } };
}

/** Seconds appear only if the labels are less than a minute apart. Midnight is labelled with its day. */
function timeLabel(atMs: number, stepMs: number): string {
  const clock = formatClock(atMs);
  if (clock === "00:00:00") return formatDay(atMs);
  return stepMs < MINUTE_MS ? clock : clock.slice(0, 5);
}
