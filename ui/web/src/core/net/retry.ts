/** First delay. It doubles with each failed attempt. */
const RETRY_FIRST_MS = 1000;
/** Maximum delay. It is short, because a person may be waiting for the peer to restart. */
const RETRY_MAX_MS = 10_000;
/**
 * Each delay is shortened by a random fraction of its length, at most by this fraction. So the browsers do not all
 * reconnect to a restarted peer at the same moment.
 */
const RETRY_JITTER = 0.2;

/** The delay before attempt number `attempt` to connect, counted from 0. `random` is in [0, 1). */
export function retryDelayMs(attempt: number, random: number): number {
  return withJitter(Math.min(RETRY_MAX_MS, RETRY_FIRST_MS * 2 ** Math.min(attempt, 10)), random);
}

/**
 * The map makes this many attempts with {@link QUICK_DELAY_MS} first. Together they take about five seconds. In this time,
 * another process of a service takes over from one that has died.
 */
export const QUICK_ATTEMPTS = 10;
const QUICK_DELAY_MS = 500;

/** Like {@link retryDelayMs}, for the stream of the map. */
export function mapRetryDelayMs(attempt: number, random: number): number {
  return attempt < QUICK_ATTEMPTS
    ? withJitter(QUICK_DELAY_MS, random)
    : retryDelayMs(attempt - QUICK_ATTEMPTS, random);
}

function withJitter(delayMs: number, random: number): number {
  return Math.round(delayMs * (1 - RETRY_JITTER * random));
}
