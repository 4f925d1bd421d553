/** How different two colours look, also to colour-blind people. Colours are written as `#rrggbb`. */

type Vector = readonly number[];
type Matrix = readonly Vector[];

/**
 * How each kind of vision changes linear RGB. From Machado, Oliveira and Fernandes, "A Physiologically-based Model for Simulation of
 * Color Vision Deficiency" (2009), with severity 1.
 */
export const VISIONS = {
  normal: [
    [1, 0, 0],
    [0, 1, 0],
    [0, 0, 1],
  ],
  protanopia: [
    [0.152286, 1.052583, -0.204868],
    [0.114503, 0.786281, 0.099216],
    [-0.003882, -0.048116, 1.051998],
  ],
  deuteranopia: [
    [0.367322, 0.860646, -0.227968],
    [0.280085, 0.672501, 0.047413],
    [-0.01182, 0.04294, 0.968881],
  ],
  tritanopia: [
    [1.255528, -0.076749, -0.178779],
    [-0.078411, 0.930809, 0.147602],
    [0.004733, 0.691367, 0.3039],
  ],
} satisfies Record<string, Matrix>;

/** The two steps from linear RGB to the colour space Oklab. */
const TO_CONES = [
  [0.4122214708, 0.5363325363, 0.0514459929],
  [0.2119034982, 0.6806995451, 0.1073969566],
  [0.0883024619, 0.2817188376, 0.6299787005],
];
const TO_OKLAB = [
  [0.2104542553, 0.793617785, -0.0040720468],
  [1.9779984951, -2.428592205, 0.4505937099],
  [0.0259040371, 0.7827717662, -0.808675766],
];

const LUMINANCE = [0.2126, 0.7152, 0.0722];

/** The contrast ratio of WCAG 2, from 1 to 21. */
export function contrast(a: string, b: string): number {
  const luminances = [a, b].map((colour) => dot(LUMINANCE, linear(colour)) + 0.05);
  return Math.max(...luminances) / Math.min(...luminances);
}

/** The distance in Oklab. Black and white are 100 apart, and about 2 is just noticeable. */
export function distance(a: string, b: string, vision: Matrix): number {
  const [from, to] = [oklab(a, vision), oklab(b, vision)];
  return 100 * Math.hypot(...from.map((value, i) => value - (to[i] ?? 0)));
}

function oklab(colour: string, vision: Matrix): Vector {
  const seen = times(vision, linear(colour)).map((value) => Math.min(1, Math.max(0, value)));
  return times(TO_OKLAB, times(TO_CONES, seen).map(Math.cbrt));
}

function linear(colour: string): Vector {
  return [1, 3, 5].map((i) => {
    const share = parseInt(colour.slice(i, i + 2), 16) / 255;
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
  });
}

function times(matrix: Matrix, vector: Vector): Vector {
  return matrix.map((row) => dot(row, vector));
}

function dot(a: Vector, b: Vector): number {
  return a.reduce((sum, value, i) => sum + value * (b[i] ?? 0), 0);
}
