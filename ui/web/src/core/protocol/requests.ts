/** The rate, the errors and the latency of requests. */
import { fields, quantity, shownText } from "./parse";

/** The recent requests of an edge. A number is `null` if it is unknown. */
export interface Requests {
  /** For example `http`, `tls` or `multiplexed`. */
  protocol: string;
  rate: number | null;
  errorPercent: number | null;
  clientErrorPercent: number | null;
  /** The time to the first byte: p50, p95 and p99 in microseconds. */
  percentiles: (number | null)[];
  total: number | null;
  totalErrors: number | null;
  isSampled: boolean;
  /** Whether the peer has lost its place in a connection of HTTP/2. */
  isIncomplete: boolean;
  /** Those of the most frequent error, or empty. */
  errorClass: string;
  errorCode: string;
  /** The requests that still have no response, and the age of the oldest one. */
  waiting: number;
  waitedMicros: number | null;
}

export function parseRequests(raw: unknown): Requests | null {
  const f = fields<"RequestMetrics">(raw);
  if (!f) return null;
  return {
    protocol: shownText(f.protocol),
    rate: quantity(f.rate),
    errorPercent: quantity(f.errorPercent),
    clientErrorPercent: quantity(f.clientErrorPercent),
    percentiles: [f.p50Micros, f.p95Micros, f.p99Micros].map(quantity),
    total: quantity(f.total),
    totalErrors: quantity(f.totalErrors),
    isSampled: f.sampled === true,
    isIncomplete: f.incomplete === true,
    errorClass: shownText(f.errorClass),
    errorCode: shownText(f.errorCode),
    waiting: quantity(f.waiting) ?? 0,
    waitedMicros: quantity(f.waitedMicros),
  };
}
