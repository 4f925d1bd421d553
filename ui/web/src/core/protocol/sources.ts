/** The data sources of all peers, for example Docker, and the problems of these sources. */
import type { Probe, Source } from "./protocol";

export interface ProbeSource {
  probe: Probe;
  source: Source;
}

/**
 * Whether the user disabled the source, or the host does not have the container runtime of the source. This does not
 * count as a problem.
 */
export function isDisabled(source: Source): boolean {
  return source.state === "off" && (source.mode === "disabled" || source.mode === "absent");
}

/** Whether a host of `scope launch --demo` is made up. */
export function isOfDemo({ sources }: Probe): boolean {
  return sources[0]?.mode === "demo";
}

/** Sources that are off or degraded, but not disabled: see {@link isDisabled}. Sources that are off come first. */
export function sourceProblems(probes: readonly Probe[]): ProbeSource[] {
  const problems = sources(probes).filter(({ source }) => source.state !== "ok" && !isDisabled(source));
  return problems.sort((a, b) => Number(a.source.state !== "off") - Number(b.source.state !== "off"));
}

/** Merges equal problems of several hosts into one entry with the names of these hosts. The order does not change. */
export function groupProblems(problems: readonly ProbeSource[]): { source: Source; hosts: string[] }[] {
  const groups = new Map<string, { source: Source; hosts: string[] }>();
  for (const { probe, source } of problems) {
    const key = [source.name, source.state, source.reason].join("\n");
    const group = groups.get(key);
    if (group) group.hosts.push(probe.hostname);
    else groups.set(key, { source, hosts: [probe.hostname] });
  }
  return [...groups.values()];
}

/** The disabled sources: see {@link isDisabled}. */
export function disabledSources(probes: readonly Probe[]): ProbeSource[] {
  return sources(probes).filter(({ source }) => isDisabled(source));
}

function sources(probes: readonly Probe[]): ProbeSource[] {
  return probes.flatMap((probe) => probe.sources.map((source) => ({ probe, source })));
}
