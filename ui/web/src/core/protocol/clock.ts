/** Compares the peer's clock with the browser's clock. Ages of the peer's data must not depend on the browser's clock. */

/** Smaller differences are ignored, because the time that a response takes can cause them. */
const TOLERANCE_MS = 1500;

/**
 * Returns how far the peer's clock is ahead of the browser's, in milliseconds. `peerMs` is the peer's time in a response
 * that arrived at `nowMs`. `beforeMs` is the previous result. The result stays the same if the difference has changed by at
 * most {@link TOLERANCE_MS}.
 */
export function clockOffset(beforeMs: number, peerMs: number, nowMs: number): number {
  const clockOffsetMs = peerMs - nowMs;
  if (!Number.isFinite(clockOffsetMs) || Math.abs(clockOffsetMs - beforeMs) <= TOLERANCE_MS) return beforeMs;
  return Math.abs(clockOffsetMs) <= TOLERANCE_MS ? 0 : clockOffsetMs;
}
