/** Computes the overall health of the cluster, which decides whether the page says "All is well". */
import type { State } from "./state";

/**
 * - `problem`: a problem is open, silenced or not.
 * - `unknown`: scope sees no problem, but a log has a new error, or there is something that it cannot see.
 * - `unsure`: the page is not up to date, or shows the past. It then has no banner.
 */
export type Health = "problem" | "unknown" | "unsure" | "well";

type Knowledge = Pick<
  State,
  "link" | "areProblemsCurrent" | "problems" | "unknowns" | "newErrors" | "probes"
>;

/** `unknowns` names every expected host that does not respond. The counts of peers also include hosts that have left on purpose. */
export function healthOf(state: Knowledge, isPast: boolean): Health {
  const { link, areProblemsCurrent, problems, unknowns, newErrors, probes } = state;
  if (problems.length > 0) return "problem";
  if (isPast) return "unsure";
  if (unknowns.length > 0 || newErrors.length > 0) return "unknown";
  const isCurrent = link.status === "live" && areProblemsCurrent;
  return isCurrent && probes?.length ? "well" : "unsure";
}
