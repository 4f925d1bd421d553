/** A canvas that records what is drawn on it as SVG. So the code that paints the map also writes its vector image. */
import type { Logo } from "../../map/logos/logos.svelte";
import type { Canvas2D } from "../../map/paint/frame";
import { SvgPath } from "../../map/appearance/svg";
import { escapeXml } from "./xml";

/** Distance from the middle of a text to its baseline, relative to the font size. Many SVG editors ignore `dominant-baseline`. */
const MIDDLE_TO_BASELINE = 0.28;

const ANCHORS = { left: "start", start: "start", center: "middle", right: "end", end: "end" } as const;

/** Returns the size of a text in a font. */
export type Measure = (font: string, text: string) => TextMetrics;

type Attributes = Readonly<Record<string, string | number | undefined>>;

/** It supports plain colours, and the text baselines `middle` and `alphabetic`. The transformation must not change within a path. */
export class SvgCanvas extends SvgPath implements Canvas2D {
  fillStyle = "#000";
  strokeStyle = "#000";
  globalAlpha = 1;
  lineWidth = 1;
  lineCap: CanvasLineCap = "butt";
  lineJoin: CanvasLineJoin = "miter";
  font = "400 10px sans-serif";
  textAlign: CanvasTextAlign = "start";
  textBaseline: CanvasTextBaseline = "alphabetic";
  private dashes = "";
  private transform = "";
  /** Number of open groups. Each has one clipping path. */
  private clipDepth = 0;
  private readonly saved: (() => void)[] = [];
  private readonly elements: string[] = [];

  constructor(
    readonly canvas: { width: number; height: number },
    private readonly measure: Measure,
  ) {
    super();
  }

  /** The whole SVG document. */
  toSvg(title: string): string {
    const { width, height } = this.canvas;
    const root = { xmlns: "http://www.w3.org/2000/svg", width, height, viewBox: `0 0 ${width} ${height}` };
    return [
      `<svg${formatAttributes({ ...root, role: "img" })}>`,
      `<title>${escapeXml(title)}</title>`,
      this.elements.join("\n") + "</g>".repeat(this.clipDepth),
      "</svg>\n",
    ].join("\n");
  }

  save(): void {
    const { fillStyle, strokeStyle, globalAlpha, lineWidth, lineCap, lineJoin, dashes } = this;
    const { font, textAlign, textBaseline, transform, clipDepth } = this;
    this.saved.push(() => {
      Object.assign(this, { fillStyle, strokeStyle, globalAlpha, lineWidth, lineCap, lineJoin, dashes });
      Object.assign(this, { font, textAlign, textBaseline, transform });
      for (; this.clipDepth > clipDepth; this.clipDepth--) this.elements.push("</g>");
    });
  }

  restore(): void {
    this.saved.pop()?.();
  }

  setTransform(...matrix: number[]): void {
    this.transform = matrix.join() === "1,0,0,1,0,0" ? "" : `matrix(${matrix.join(" ")})`;
  }

  translate(x: number, y: number): void {
    this.transform += `translate(${round(x)} ${round(y)})`;
  }

  scale(x: number, y: number): void {
    this.transform += ` scale(${round(x)} ${round(y)})`;
  }

  setLineDash(lengths: number[]): void {
    this.dashes = lengths.map(round).join(" ");
  }

  beginPath(): void {
    this.data = "";
  }

  /** On a canvas, a line can begin a path. */
  override lineTo(x: number, y: number): void {
    if (this.data === "") this.moveTo(x, y);
    else super.lineTo(x, y);
  }

  /** On a canvas, a line leads to the start of an arc. */
  override ellipse(
    x: number,
    y: number,
    rx: number,
    ry: number,
    turn: number,
    from: number,
    to: number,
  ): void {
    this.lineTo(x + rx * Math.cos(from), y + ry * Math.sin(from));
    super.ellipse(x, y, rx, ry, turn, from, to);
  }

  roundRect(x: number, y: number, width: number, height: number, radius: number): void {
    const r = Math.min(radius, width / 2, height / 2);
    const quarter = Math.PI / 2;
    this.moveTo(x + r, y);
    this.arc(x + width - r, y + r, r, -quarter, 0);
    this.arc(x + width - r, y + height - r, r, 0, quarter);
    this.arc(x + r, y + height - r, r, quarter, 2 * quarter);
    this.arc(x + r, y + r, r, 2 * quarter, 3 * quarter);
    this.closePath();
  }

  fill(logo?: Logo): void {
    const { data } = logo ?? this;
    if (data !== "") this.draw("path", { d: data, fill: this.fillStyle });
  }

  stroke(): void {
    if (this.data !== "") this.draw("path", { d: this.data, ...this.pen() });
  }

  clip(): void {
    const id = `clip-${this.elements.length}`;
    const path = `<path${formatAttributes({ d: this.data, transform: this.transform })}/>`;
    this.elements.push(`<clipPath id="${id}">${path}</clipPath><g clip-path="url(#${id})">`);
    this.clipDepth += 1;
  }

  fillRect(x: number, y: number, width: number, height: number): void {
    this.draw("rect", { x, y, width, height, fill: this.fillStyle });
  }

  strokeRect(x: number, y: number, width: number, height: number): void {
    this.draw("rect", { x, y, width, height, ...this.pen() });
  }

  measureText(text: string): TextMetrics {
    return this.measure(this.font, text);
  }

  fillText(text: string, x: number, y: number): void {
    if (text === "") return;
    const [, weight = "400", size = "10", family = ""] = /^(?:(\d+) )?([\d.]+)px (.+)$/.exec(this.font) ?? [];
    const attributes = {
      x,
      y: y + (this.textBaseline === "middle" ? MIDDLE_TO_BASELINE * Number(size) : 0),
      fill: this.fillStyle,
      "text-anchor": ANCHORS[this.textAlign],
      "font-size": size,
      // SVG 1.1 has only whole hundreds.
      "font-weight": 100 * Math.round(Number(weight) / 100),
      "font-family": family.replaceAll('"', "'"),
    };
    this.draw("text", attributes, escapeXml(text));
  }

  drawImage(): void {
    throw new Error("a vector image must be painted with shapes, not with sprites");
  }

  private pen(): Attributes {
    return {
      fill: "none",
      stroke: this.strokeStyle,
      "stroke-width": this.lineWidth,
      "stroke-linecap": this.lineCap,
      "stroke-linejoin": this.lineJoin,
      "stroke-dasharray": this.dashes,
    };
  }

  private draw(name: string, attributes: Attributes, content = ""): void {
    const opacity = this.globalAlpha < 1 ? this.globalAlpha : undefined;
    const start = name + formatAttributes({ ...attributes, opacity, transform: this.transform });
    this.elements.push(content === "" ? `<${start}/>` : `<${start}>${content}</${name}>`);
  }
}

/** Leaves out the attributes without a value. */
function formatAttributes(attributes: Attributes): string {
  return Object.entries(attributes)
    .map(([name, value = ""]) =>
      value === "" ? "" : ` ${name}="${typeof value === "number" ? round(value) : escapeXml(value)}"`,
    )
    .join("");
}

function round(value: number): number {
  return Math.round(value * 100) / 100;
}
