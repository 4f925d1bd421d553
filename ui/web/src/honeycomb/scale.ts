/** Divides the values of a metric into a few steps with round limits. Each step has a colour. */
import { isBinary, roundUpDecimal } from "../metrics/round";

export const STEPS = 6;

/** These are closer together than those of an axis, so that the values use most of the colours. */
const STEP_FACTORS = [1, 1.5, 2, 3, 5];

export interface Scale {
  /** The lowest value of each step except the first, in ascending order. */
  limits: number[];
  /** Above this value, too many cells would have the last colour. */
  end: number;
}

/** The scale reaches at least these values. Otherwise the noise of idle nodes would get all colours. */
const END_MIN: Readonly<Record<string, number>> = { percent: 1, filesize: 2 ** 20, rate: 2 ** 12 };

/**
 * The scale for these values. It is `before` as long as that is large enough, so a colour keeps its meaning. Usually a few nodes use
 * far more than all others. Then each limit is a multiple of the one before it. Otherwise the steps are equal.
 */
export function scaleOf(values: readonly number[], format: string, before: Scale | null): Scale {
  const largest = values.reduce((most, value) => Math.max(most, value), END_MIN[format] ?? 1);
  if (before && largest <= before.end) return before;
  const isBytes = isBinary(format);
  const isSkewed = values.filter((value) => value < largest / 8).length > values.length / 2;
  const count = { length: STEPS - 1 };
  if (isSkewed) {
    const limitAt = isBytes ? powerOfFour : oneOrThree;
    const top = Math.floor(isBytes ? Math.log2(largest) / 2 : 2 * Math.log10(largest));
    return {
      limits: Array.from(count, (_, i) => limitAt(top - count.length + 1 + i)),
      end: limitAt(top + 2),
    };
  }
  const step = isBytes
    ? 2 ** Math.round(Math.log2(largest / STEPS))
    : roundUpDecimal(largest / STEPS, STEP_FACTORS);
  return { limits: Array.from(count, (_, i) => (i + 1) * step), end: 1.5 * STEPS * step };
}

/** From 0 to `STEPS - 1`. */
export function stepOf({ limits }: Scale, value: number): number {
  const step = limits.findIndex((limit) => value < limit);
  return step < 0 ? limits.length : step;
}

const powerOfFour = (index: number): number => 4 ** index;

/** 1, 3, 10, 30 and so on. */
const oneOrThree = (index: number): number => (index % 2 === 0 ? 1 : 3) * 10 ** Math.floor(index / 2);
