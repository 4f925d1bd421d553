/** How many peers the mesh has. */
import { fields, wholeNumber } from "./parse";

export type Liveness = "live" | "suspect" | "gone";

/** Number of peers in each state, including the serving peer. */
export type PeerCounts = Readonly<Record<Liveness, number>>;

export const NO_PEERS: PeerCounts = { live: 0, suspect: 0, gone: 0 };

export function parsePeerCounts(raw: unknown): PeerCounts {
  const f = fields<"LivenessCounts">(raw) ?? {};
  return { live: wholeNumber(f.live), suspect: wholeNumber(f.suspect), gone: wholeNumber(f.gone) };
}
