/** The settings that the mesh shares: checks, alerts, silences, maintenance, dismissed problems and removed hosts. */
import { rfc3339 } from "../../core/times";
import type { Options } from "../../core/net/api";
import type { Problem, Silence } from "../../core/protocol/problems";
import type { Probe } from "../../core/protocol/protocol";
import { isOfDemo } from "../../core/protocol/sources";

/** Tells a problem from a later one with the same subject. */
type Cause = Pick<Problem, "kind" | "isCritical">;

/** The optional parts of a check. Empty texts and `null` are left out. */
export interface CheckOptions {
  name: string;
  status: number | null;
  text: string;
  maxTimeMs: number | null;
  /** The name of the host that runs it. */
  checkedBy: string;
}

/** One decision of a person. Its times are by the peer's clock. */
export type Setting = { subject: string } & (
  | { kind: "silence"; cause: Cause; longestMs: number | null }
  | { kind: "dismiss"; cause: Cause }
  | { kind: "maintenance"; fromMs: number; untilMs: number; reason: string }
  | { kind: "add-check"; options: CheckOptions }
  | { kind: "site-path"; path: string }
  | { kind: "remove-check" | "site-off" | "reset-site" | "add-alert" | "remove-alert" }
  | { kind: "end-silence" | "remove-host" }
);

/** The parameters of `POST api/hosts/{host}/settings`. */
export function parametersOf(setting: Setting, nowMs: number): Options {
  const common = { kind: setting.kind, subject: setting.subject, at: rfc3339(nowMs) };
  switch (setting.kind) {
    case "silence": {
      const limit = setting.longestMs === null ? {} : { until: rfc3339(nowMs + setting.longestMs) };
      return { ...common, ...causeParameters(setting.cause), ...limit };
    }
    case "dismiss":
      return { ...common, ...causeParameters(setting.cause) };
    case "maintenance": {
      const { fromMs, untilMs, reason } = setting;
      return { ...common, from: rfc3339(fromMs), until: rfc3339(untilMs), reason };
    }
    case "add-check": {
      const given = Object.entries(setting.options).filter(([, value]) => value !== null && value !== "");
      return { ...common, ...Object.fromEntries(given.map(([name, value]) => [name, String(value)])) };
    }
    case "site-path":
      return { ...common, path: setting.path };
    default:
      return common;
  }
}

function causeParameters({ kind, isCritical }: Cause): Options {
  return { cause: kind, severity: isCritical ? "critical" : "warning" };
}

/** The setting that ends a silence, or cancels planned maintenance. */
export function endOf({ kind, subject, fromMs, reason }: Silence, nowMs: number): Setting {
  if (kind !== "maintenance") return { kind: "end-silence", subject };
  return { kind, subject, fromMs, untilMs: Math.max(nowMs, fromMs), reason };
}

/**
 * The live ones of the hosts of a subject, beginning with the peer that serves the page. Any host takes a setting for all hosts, so
 * a subject without a live host gets one other host. Empty if no host is live.
 */
export function hostsToAsk(probes: readonly Probe[], servingId: string, hosts: readonly string[]): Probe[] {
  const live = probes
    .filter((probe) => !probe.stale && !isOfDemo(probe))
    .sort((a, b) => Number(b.id === servingId) - Number(a.id === servingId));
  const own = live.filter(({ id }) => hosts.includes(id));
  return own.length > 0 ? own : live.slice(0, 1);
}

/** The project of a workload, such as `shop` for `shop/db`. Empty if the subject begins with its host instead. */
export function projectOf(subject: string, hostName: string): string {
  const [, place = ""] = /^([^/@]+)[^/]*\//.exec(subject) ?? [];
  return place === hostName ? "" : place;
}
