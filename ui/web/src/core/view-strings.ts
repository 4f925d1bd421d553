/** The texts of the bars, the menus, the search box, the login and the map pane. */
import { formatAge, plural } from "./format";
import type { GROUPINGS } from "./model/grouping";
import { IN_TROUBLE } from "./protocol/search";

export const viewStrings = {
  subNav: "Combine",
  ungrouped: "Default",
  view: "View",
  /** Follows the number of choices that differ from their default. */
  changed: "changed",
  showAs: "Show as",
  modes: { map: "Map", table: "Table", resources: "Resources" },
  optionGroups: {
    system: "Kind",
    stopped: "State",
    pseudo: "Other processes",
    unconnected: "Without connections",
  } as Readonly<Record<string, string>>,
  optionValues: {
    show: "Show",
    hide: "Hide",
    application: "Applications",
    system: "System",
    running: "Running or crashed",
    stopped: "Stopped",
    both: "Any",
  } as Readonly<Record<string, string>>,
  filtersLabel: "Filter",
  noFilter: "Everything",
  /** Each value is a search. */
  filters: [
    { value: IN_TROUBLE, label: "In trouble" },
    { value: "is:stale", label: "Silent" },
    { value: "new:10m", label: "New" },
  ],
  changes: "Changes",
  changesHint: "What has changed, and new destinations (c)",

  groupingLabel: "Boxes",
  groupings: {
    project: "by project",
    host: "by host",
    network: "by network",
    image: "by image",
    none: "none",
  } satisfies Record<(typeof GROUPINGS)[number], string>,
  groupingByLabel: (name: string): string => `by label ${name}`,

  copyLink: "Copy a link to this view",
  linkCopied: "The link is copied. It opens exactly this view.",
  linkCopiedLocal:
    "The link is copied. It works only on this machine, because its address is local. Open the page with the name of its host to get a link for others.",
  linkNotCopied:
    "The browser does not allow copying. Copy the address of the page instead: it contains the view.",
  share: "Share",
  shareItem: "Share or save as a file…",

  loginRoles: {
    view: "may see the map",
    logs: "may read logs and variables",
    lifecycle: "may start, stop and remove containers",
    exec: "may open terminals in containers",
    host: "may do everything, also on the hosts",
  },
  /** The role `lifecycle` in the hosted service, which controls no containers. */
  invitationLifecycle: "may silence and dismiss problems, and remove lost hosts",
  loginId: "Token ID",
  loginExpires: "Valid until",
  loginPerson: "Person",
  loginMay: "This browser",
  loginMayNothing: "may not see the map",
  loginWays: {
    device: [
      "From a device that is logged in",
      "Open this address there, choose “Log in your phone” in the menu, and scan the code.",
    ],
    operator: [
      "With the operator key, for all hosts",
      "Run `scope login --key operator.key`, and paste the link below.",
    ],
    host: [
      "As root, to control only this host",
      "Run `sudo scope login` there. Open the link, or paste it below.",
    ],
  },
  device: {
    item: "Log in your phone…",
    title: "Log in your phone",
    how: "Scan this code with your other device. Then enter the number that it shows.",
    warning:
      "That device gets your login, with the same rights, until it expires or is revoked. Never enter a number that somebody else tells you.",
    qrCode: "QR code for your other device",
    link: "the link for your other device",
    number: "Number",
    confirm: "Confirm",
    done: "Your other device is logged in.",
    expired: "The code has expired.",
    failed: "This host does not respond.",
    again: "Show a new code",
    otherPage: (page: string): string =>
      `Notifications link to \`${page}\`, and a login is valid only at its own address. To follow them on your phone, log in at that address and show the code there.`,
    localPage:
      "This address works only on this machine. Open the page with the name of a host, with a link from `scope login`, and show the code there.",
    confirmTitle: "Confirm this device",
    enterThere: "Enter this number on the device that shows the QR code.",
  },
  loginShutOut: "Log in to see this map",
  loginPaste: "Login link",
  invitationHow: "Ask the people who run this service for an invitation. Open its link, or paste it here.",
  invitationShutOut: "You need an invitation to see this map",
  memberShutOut: "Sign in to see this map",
  invitationPaste: "Invitation link",
  invitationId: "Invitation ID",
  invitationNote:
    "This service only shows the map. Operators control hosts with `scope open` on their own machine.",
  logout: "Log out",
  loginHttps:
    "This connection is not encrypted. Everybody in the network could read your token. Use the encrypted page:",
  loginHttpsNote:
    "The browser warns about the certificate, because the host has created it itself. Compare its fingerprint with the one that `sudo scope login` prints.",
  refusedMap:
    "The host responds, but it does not send the map. If a reverse proxy is in between, it must pass on the header `Host`, " +
    "and WebSockets or event streams. An HTTPS proxy in a container or on another machine must be named with `--trusted-proxy`.",
  refusedHostedMap:
    "The service responds, but it does not send the map. Too many browsers may show this map, or a proxy blocks WebSockets and event streams.",
  noHostTitle: "No host is connected",
  noHostHow: "Run this command on each host: `sudo scope launch --service-token=…`",
  noHostToken: "The people who run this service can give you the token.",
  emptyTitle: (topology: string): string => `Nothing to show in ${topology}`,
  emptyNoProbes: "No host has sent data yet. After a start this takes a few seconds.",
  emptyHidden: (nodes: number): string =>
    `${plural(nodes, "item is", "items are")} hidden by the options in the menu View.`,
  emptySearch: (nodes: number): string => `The search hides ${plural(nodes, "item", "items")}.`,
  showAll: "Show everything",
  emptyQuiet: (topology: string): string =>
    `All sources work. There is nothing in ${topology} at the moment.`,
  emptyEdges:
    "Connections appear as lines between items. Point at a line to see its traffic, or click it for details.",
  emptyOn: (host: string): string => `on ${host}`,
  sourceCost: (percent: string): string => `${percent} of a CPU core`,
  sourceLost: (lost: number): string => plural(lost, "event lost", "events lost"),
  themeToDark: "Switch to the dark theme",
  themeToLight: "Switch to the light theme",
  help: "Help and shortcuts",
  searchClear: "Clear search",
  searchOnlyFound: "Hide everything else",
  searchFound: (found: number, total: number): string => `${found} of ${total}`,
  searchHints: "Hints for the search",
  searchContinue: "Ways to continue the search",
  searchNodes: "Results",
  alerts: "Alerts",
  sites: "Sites",
  summaries: (hosts: number, ageSeconds: number): string =>
    `Metrics of ${plural(hosts, "host", "hosts")} are up to ${formatAge(ageSeconds * 1000)} old`,
  summariesHelp: "Only 64 hosts send all their metrics. Zoom in or select an item to get those of its host.",

  breadcrumbs: "Part of the map",
  wholeMap: "Whole map",
  emptyGroup: "is empty at this time",
  focusOn: "Focus",
  focusHint: "Show only its clients and dependencies",
  focusedOn: (name: string | undefined): string =>
    name === undefined ? "The item of this focus is gone" : `Clients and dependencies of ${name}`,
  focus: "Around the selected item",
  hopsLabel: "Distance of the highlighted neighbours",
  hops: (hops: number): string => plural(hops, "hop", "hops"),
  neighbours: (near: number, beyond: number): string =>
    plural(near, "neighbour", "neighbours") + (beyond > 0 ? `, ${beyond} more behind` : ""),
  pathTo: "Path to…",
  choosePath: "Select the other item.",
  noPath: "No path connects these items.",
  openStack: (label: string): string => `Unfold ${label}`,

  nodeList: "On the map",
  nodeListMore: (more: number): string =>
    `${plural(more, "more item is", "more items are")} on the map. Use the search to find them.`,
  nodeName: (
    label: string,
    minor: string,
    state: string,
    kind: string,
    clients: number,
    servers: number,
  ): string =>
    [label, minor, state, kind, plural(clients, "client", "clients"), plural(servers, "server", "servers")]
      .filter((part) => part !== "")
      .join(", "),
  /** Follows the name of a node or an edge that has the mark of a change. */
  marked: (mark: string | undefined): string => (mark === undefined ? "" : ` (${mark})`),
  connectsTo: "connects to",
  foldedGroup: "folded group",
  uncontained: "processes outside containers",
  kinds: {
    hexagon: "container",
    square: "process",
    circle: "host",
    heptagon: "pod",
    octagon: "workload",
    pentagon: "Kubernetes Service",
    triangle: "job",
    cloud: "outside the cluster",
    cylinder: "volume",
    sheet: "storage",
  },

  linesLabel: "Line width",
  lines: { plain: "Plain", connections: "Connections", traffic: "Traffic", requests: "Requests" },

  hiddenCount: (hidden: number): string => `${hidden} hidden by options`,
  hiddenBySearch: (hidden: number): string => `${hidden} hidden by the search`,
  leftOut: (more: number): string => `${plural(more, "item is", "items are")} not shown: the map is full`,
  zoomIn: "Zoom in",
  zoomOut: "Zoom out",
  fit: "Show the whole map",
  tidy: "Tidy up the layout",
  tidyHint: "Tidy up for a clearer map",
  outside: (nodes: number): string => `${plural(nodes, "item", "items")} out of view`,

  connecting: "Connecting…",
  live: "Live",
  liveWithoutSockets: "Live, but a proxy blocks WebSockets, so logs and terminals do not work",
  retryIn: (seconds: number): string => (seconds > 0 ? `Reconnecting in ${seconds} s` : "Reconnecting…"),
  demo: "Demo",
  demoHint: "These hosts are made up. “sudo scope launch” shows your own.",
  searchStopped: (found: number): string => `+ ${found} stopped`,
  retryNow: "Retry now",

  hosts: (hosts: number): string => plural(hosts, "host", "hosts"),
  hostsSilent: (silent: number, hosts: number): string =>
    `${silent} of ${plural(hosts, "host", "hosts")} not responding`,
  openMesh: "not secured",
  meshProblems: (problems: number): string => plural(problems, "network problem", "network problems"),
  silentFor: (age: string): string => (age === "" ? "" : `no data for ${age}`),
  peersHint: "Hosts that run scope, their data sources, and machines that are not watched",

  problems: (problems: number): string => plural(problems, "source with problems", "sources with problems"),
  sourceProblem: (source: string, state: string, reason: string): string =>
    `${source}: ${reason === "" ? state : reason}`,
  sourceStates: { ok: "ok", degraded: "degraded", off: "off" },
  sourcesTitle: "Data sources",
  list: (names: readonly string[]): string => names.join(", "),

  menu: "Menu",
  login: "Login",
  loggedIn: "Logged in",
  loginAs: (level: string): string => `Logged in with the role ${level}`,
  servedBy: (host: string, version: string): string => `served by ${host}, v${version.replace(/^v/, "")}`,
} as const;
