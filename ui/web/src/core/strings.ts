/** The texts that the first map needs. A translation would be another object with the same keys. */
import { plural, formatNumber, formatRate } from "./format";
import { traffic, type EdgeStats } from "./protocol/edges";
import type { Problem } from "./protocol/problems";

/** The members of a group, by their shape. */
const MEMBERS: Readonly<Record<string, [string, string]>> = {
  hexagon: ["container", "containers"],
  square: ["process", "processes"],
  heptagon: ["pod", "pods"],
  octagon: ["workload", "workloads"],
  pentagon: ["Service", "Services"],
};

export const strings = {
  appName: "scope",
  nav: "Views",
  /** `1 problem, 2 warnings`. Empty if all is well. */
  problemCount: (problems: readonly Problem[]): string => {
    const critical = problems.filter(({ isCritical }) => isCritical).length;
    return [
      critical > 0 ? plural(critical, "problem", "problems") : "",
      problems.length > critical ? plural(problems.length - critical, "warning", "warnings") : "",
    ]
      .filter((part) => part !== "")
      .join(", ");
  },

  searchLabel: "Search the map",
  searchPlaceholder: "Search, e.g. cpu > 50%",

  /** Title of the box with all nodes that have no group. */
  ungrouped: "others",
  /** Title of the group of all things outside the cluster. */
  outside: "Outside",
  openGroup: (title: string): string => `Open ${title}`,
  joinedGroups: (pattern: string, groups: number): string => `${pattern} (${groups})`,
  groupSize: (nodes: number, shape: string, silent: number): string =>
    silent > 0 ? `${silent} of ${nodes} silent` : plural(nodes, ...(MEMBERS[shape] ?? ["item", "items"])),
  inGroup: {
    troubles: (nodes: number): string => `${nodes} in trouble`,
    warnings: (nodes: number): string => `${nodes} with warnings`,
  },
  edgeErrors: (percent: number): string => `${percent} % errors`,
  edgeRequests: (rate: string): string => `${rate} req/s`,
  shortLived: "short-lived",

  close: "Close",

  mapLabel: (nodes: string, edges: string): string =>
    `Map of ${nodes} and ${edges}. A list of the items follows.`,
  nodeCount: (nodes: number): string => plural(nodes, "item", "items"),
  edgeCount: (edges: number): string => plural(edges, "connection", "connections"),

  staleMap: "Connection lost. This is the last map received.",

  loading: "Loading the map…",

  edgeTip: (source: string, target: string, stats: EdgeStats | undefined, failure?: string): string =>
    [`${source} → ${target}`, ...(failure ? [failure] : []), ...(stats ? summary(stats) : [])].join(" · "),

  scriptFailed: "The page is older than the program that serves it. Reload the page.",

  loginNobody: "Not logged in",
  loginButton: "Log in",
  loginUnreadable: "This is not a login link.",
  loginInsecure: "The login link was not used, because this connection is not encrypted.",
  signIn: "Sign in with single sign-on",
  signInAt: "Single sign-on is at",
  signInEnds: "Your sign-in ends soon, and with it your terminals and logs.",
  renewalWindow:
    "Leave this window open in the background, and scope renews your sign-in without asking again.",
  staySignedIn: "Stay signed in",
  signInFailed: "The sign-in did not work. Try again.",
  signInNoStorage: "Single sign-on needs the session storage of this browser.",
  signInRefused: (reason: string): string => `The identity provider has not signed you in: ${reason}`,
  loginFailed: "The login link did not work. Use a new one.",

  /** What a parent is, by its topology. */
  parentKinds: {
    hosts: "Host",
    containers: "Container",
    pods: "Pod",
    workloads: "Workload",
    "containers-by-image": "Image",
    "containers-by-hostname": "DNS name",
    "processes-by-name": "Program",
  } as Readonly<Record<string, string>>,
  name: "Name",
} as const;

/** The statistics of an edge in a few words. */
function summary(stats: EdgeStats): string[] {
  const bytes = traffic(stats);
  return [
    stats.open === null ? "" : plural(stats.open, "open", "open"),
    bytes === null ? "" : formatRate(bytes),
    stats.requestRate ? `${formatNumber(stats.requestRate)} requests/s` : "",
    stats.stale ? "no current data" : stats.fading ? "no longer seen" : "",
    stats.confirmed ? "" : "reported by one end only",
  ].filter((part) => part !== "");
}
