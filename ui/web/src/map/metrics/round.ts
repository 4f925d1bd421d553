/** Round values for the ends of scales and for the axes of charts. */

/** Whether the values of a format are bytes. Their units are powers of two, so 512 KB is round and 500 KB is not. */
function isBinary(format: string): boolean {
  return format === "filesize" || format === "rate";
}

/** The smallest round value that is at least `value`: a power of two for bytes, otherwise 1, 2 or 5 times a power of ten. */
export function roundUp(format: string, value: number): number {
  if (!(value > 0)) return 1;
  if (isBinary(format)) return 2 ** Math.max(0, Math.ceil(Math.log2(value)));
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((factor) => factor * power >= value) ?? 10) * power;
}

/** The page shows at most two decimals. Smaller steps would have equal labels. */
const STEP_MIN = 0.01;

/** Round values in equal steps from 0 to at least `highest`. There are at most `stepsMax` steps. */
export function valueTicks(format: string, highest: number, stepsMax: number): number[] {
  const stepMin = { integer: 1, celsius: 1, percent: 0.1, latency: 0.0001 }[format] ?? STEP_MIN;
  const step = Math.max(stepMin, roundUp(format, highest / stepsMax));
  const steps = Math.min(stepsMax, Math.max(1, Math.ceil(highest / step)));
  return Array.from({ length: steps + 1 }, (_, i) => i * step);
}
