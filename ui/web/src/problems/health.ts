/** Decides what the page says about the cluster as a whole. */
import type { State } from "../model/state";

/**
 * - `problem`: a problem is open, silenced or not.
 * - `unknown`: scope sees no problem, but names something that it cannot see.
 * - `unsure`: the page is not up to date, shows the past, or does not hear from a peer. It then has no banner.
 */
export type Health = "problem" | "unknown" | "unsure" | "well";

type Knowledge = Pick<State, "link" | "areProblemsCurrent" | "problems" | "unknowns" | "probes" | "peer">;

export function healthOf(state: Knowledge, isPast: boolean): Health {
  const { link, areProblemsCurrent, problems, unknowns, probes, peer } = state;
  if (problems.length > 0) return "problem";
  if (isPast) return "unsure";
  if (unknowns.length > 0) return "unknown";
  const isCurrent = link.status === "live" && areProblemsCurrent;
  const hearsAll = peer !== null && peer.peerCounts.suspect + peer.peerCounts.gone === 0;
  return isCurrent && hearsAll && probes?.length ? "well" : "unsure";
}
