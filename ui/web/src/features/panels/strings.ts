/** Texts of the panels. The page loads them together with the first panel. */
import { formatMicros, formatNumber, formatPercent, formatRate, plural } from "../../core/format";
import type { Relation } from "../../core/protocol/edge-details";
import type { Traffic } from "../../core/model/node-traffic";
import type { ListeningPort } from "../../core/protocol/ports";
import type { Requests } from "../../core/protocol/requests";

const REQUEST_PROTOCOLS: Readonly<Record<string, string>> = {
  http: "HTTP/1",
  postgres: "PostgreSQL",
  mysql: "MySQL",
  redis: "Redis; a pipeline is one request",
  dns: "DNS",
  tls: "TLS, which hides errors",
  http2: "HTTP/2, which hides most errors",
  grpc: "gRPC; an error is a call without a result",
  fastcgi: "FastCGI",
  mongodb: "MongoDB",
  memcached: "memcached",
  multiplexed: "multiplexed, like HTTP/2 in TLS: requests cannot be counted",
  stream: "a stream, like WebSocket: it has no requests",
};

export const panelStrings = {
  uses: "Uses",
  usedBy: "Used by",
  /** Why the values of environment variables are missing. */
  values: {
    login: "The values stay on the host. To see them, log in with `scope login --role logs`.",
    past: "The values are not recorded. Only the host of an existing container has them.",
    hosted: "The values stay on the host. `scope open` with the operator key shows them.",
    unreachable: "The values are missing, because the host does not respond.",
  },
  connectionColumns: { name: "Name", count: "Recent", open: "Open", sent: "Sent", received: "Received" },
  port: (protocol: string, port: number): string =>
    protocol === "tcp" ? `:${port}` : `:${port}/${protocol}`,
  /** Who listens on a port, and from where people can reach it. */
  portNote: (listener: ListeningPort | null, clients: number): string =>
    [
      listener?.programs.join(", ") ?? "",
      listener?.published.length ? `published at ${listener.published.join(", ")}` : "",
      listener?.isLocal ? "this machine only" : "",
      clients === 0 ? listener?.blindSpot || "no clients" : "",
    ]
      .filter((part) => part !== "")
      .join(" · "),
  /** The sums beside the title of a table. */
  total: ({ open, sent, received }: Traffic): string =>
    [
      open === null ? "" : `${formatNumber(open)} open`,
      sent === null ? "" : `↑ ${formatRate(sent)}`,
      received === null ? "" : `↓ ${formatRate(received)}`,
    ]
      .filter((part) => part !== "")
      .join("  "),
  totalHint: "↑ sent and ↓ received by this item, per second",

  json: "Show as JSON",
  jsonLabel: "JSON of the details",
  jsonFailed: "The host did not send the details.",
  download: "Download",

  back: "Back",
  collapse: "Show the neighbours on the map",
  expand: "Show the details",
  stale: {
    suspect: (age: string): string =>
      `No data for ${age}. The host may be busy, or a network link may be down. This is the last known state.`,
    gone: (age: string): string =>
      `No data for ${age}. The host is down or cannot be reached. This is the last known state.`,
    unknown: (): string => "The history has no data of this host at this moment. It may have run or not.",
    object: (age: string): string =>
      `No data from Kubernetes or Swarm for ${age}. The desired replicas and the endpoints may be outdated.`,
  },
  lastSeen: (moment: string): string => `Last seen: ${moment}.`,
  asAt: (moment: string): string => `As it was at ${moment}`,
  absentAt: (moment: string): string => `This is not on the map of ${moment}`,
  detailsLabel: (name: string): string => `Details of ${name}`,
  detailsLoading: "Loading details…",
  detailsGone: "This no longer exists. Below is its last known state.",
  detailsMissing: "This no longer exists.",
  edgeLoading: "Loading the connections…",
  edgeGone: "This connection no longer exists. Below is its last known state.",
  edgeMissing: "This connection no longer exists.",
  showIn: (topology: string): string => `Show in ${topology}`,
  edgeName: (source: string, target: string): string => `${source} → ${target}`,
  edgeTo: "to",
  edgeConfirmed: "Confirmed: both ends report this connection.",
  edgeOneSided:
    "Reported by one end only. The other end's host does not run scope, or scope cannot see the connection there.",
  edgeOutside: "Reported by one end only. The other end does not run scope.",
  edgeFading: (age: string): string =>
    `Last seen ${age === "" ? "some time" : age} ago. It will disappear from the map unless it is seen again.`,
  edgeStale: {
    suspect: (age: string): string =>
      `No data for ${age} from the hosts that report this connection. They may be busy, or a network link may be down.`,
    gone: (age: string): string =>
      `No data for ${age} from the hosts that report this connection. They are down or cannot be reached.`,
  },
  edgeOpen: "Open connections",
  edgeSent: (target: string): string => `↑ To ${target}`,
  edgeReceived: (target: string): string => `↓ From ${target}`,
  edgeRtt: "Round trip time",
  edgeErrors: "Errors",
  edgeErrorsUnknown: "unknown",
  edgeClientErrors: (protocol = ""): string =>
    protocol === "dns" ? "No such name" : /^http|fastcgi/.test(protocol) ? "Status 4xx" : "Expected errors",
  edgeErrorCode: "Most frequent error",
  errorCode: ({ errorClass, errorCode }: Requests): string =>
    ["", "other", "expected"].includes(errorClass)
      ? errorCode
      : `${errorClass.replaceAll("-", " ")} (${errorCode})`,
  edgeWaiting: "Waiting",
  waiting: ({ waiting, waitedMicros }: Requests): string =>
    waitedMicros === null
      ? ""
      : `${plural(waiting, "request", "requests")}, for up to ${formatMicros(waitedMicros)}`,
  edgeLatency: (percent: number): string => `Latency (p${percent})`,
  edgeRequestsTotal: "Requests in total",
  edgeErrorsTotal: "Errors in total",
  edgeProtocol: "Protocol",
  requestProtocol: ({ protocol, isSampled, isIncomplete }: Requests): string =>
    (REQUEST_PROTOCOLS[protocol] ?? "unknown, or several") +
    (isSampled ? "; sampled" : isIncomplete ? "; some requests are not counted" : ""),
  requestNote,
  viaService,
  edgeServices: "Kubernetes Service",
  edgeOpened: "Opened in total",
  edgeFirstSeen: "First seen",
  edgeLastSeen: "Last seen",
  edgeSeenBy: "Sources",
  edgeDetailsOf: (name: string): string => `Connections with ${name}`,
  relations: "Connections",
  relationColumns: { client: "Client", server: "Server", port: "Port", open: "Open", traffic: "Traffic" },
  relationPort: (protocol: string, port: number): string => (port > 0 ? `${protocol}:${port}` : protocol),
  relationOn: (label: string, host: string): string => (host === "" ? label : `${label} on ${host}`),
  relationNote: (relation: Relation, age: string): string => note(relation, age).join(" · "),
  relationsMore: (more: number): string =>
    `${plural(more, "more connection is", "more connections are")} not listed.`,
  info: "Info",
  truncated: (rows: number): string => `${plural(rows, "row was", "rows were")} left out by the host.`,
  ofLimit: (limit: string): string => `of ${limit}`,
  noValue: "no value",
  chartToggle: (label: string): string => `Chart of ${label}`,
  chartHint: "Open all charts",
  charts: "Charts",
  sparklineOld: (label: string, low: string, high: string): string =>
    `${label}, last two minutes with data: ${low} to ${high}`,
  sparkline: (label: string, low: string, high: string): string =>
    `${label}, last two minutes: ${low} to ${high}`,
  chart: (label: string, low: string, high: string): string =>
    `${label} in the chosen period: ${low} to ${high}`,

  peersTitle: "Connected hosts",
  peersLabel: "Hosts that run scope",
  peersLoading: "Loading the hosts…",
  peersNone: "This host is not connected to others.",
  peersNoHost: "No host is connected to the service.",
  peersOpen:
    "Not secured: anyone with a private or allowed address can join and see everything. " +
    "To prevent this, create a secret with `scope secret new` and start scope on every host with --secret-file.",
  peersListen: (addresses: string): string => `Listening on ${addresses}`,
  peersColumns: {
    host: "Host",
    state: "State",
    address: "Address",
    version: "Version",
    lag: "Data",
    rtt: "Round trip",
    bytesIn: "Received",
    bytesOut: "Sent",
  },
  liveness: { live: "live", suspect: "suspect", gone: "gone" },
  lastContact: (age: string): string => `last contact ${age} ago`,
  thisPeer: "this host",
  relayed: "via other hosts",
  incoming: "incoming",
  outgoing: "outgoing",
  upToDate: "up to date",
  behind: (versions: number): string => `${plural(versions, "version", "versions")} behind`,
  discovery: "Names and addresses used to find hosts",
} as const;

function requestNote(requests: Requests | null): string {
  if (!requests?.rate) return "";
  const { rate, errorPercent, percentiles } = requests;
  const errors = errorPercent === null ? "errors unknown" : `${formatPercent(errorPercent)} errors`;
  const latency = typeof percentiles[1] === "number" ? `, p95 ${formatMicros(percentiles[1])}` : "";
  return `${formatNumber(rate)} requests/s, ${errors}${latency}`;
}

function viaService(service: string): string {
  return service === "" ? "" : `via Service ${service}`;
}

/** The values of a relation for which the table has no column. */
function note(relation: Relation, age: string): string[] {
  const { sent, received, rttMicros, requests, counters, opened, reportedBy } = relation;
  return [
    [relation.name, relation.address].filter((part) => part !== "").join(" "),
    relation.socket === "" ? "" : `${relation.socket} (short connections may be missed)`,
    viaService(relation.service),
    relation.via === "" ? "" : `client connects to ${relation.via}`,
    relation.masquerade === "" ? "" : `server sees client as ${relation.masquerade}`,
    sent === null ? "" : `↑ ${formatRate(sent)}`,
    received === null ? "" : `↓ ${formatRate(received)}`,
    rttMicros === null ? "" : formatMicros(rttMicros),
    requestNote(requests),
    ...counters.map(({ label, value }) => (value > 0 ? `${label.toLowerCase()}: ${value}` : "")),
    opened === null ? "" : plural(opened, "opened", "opened"),
    relation.fading ? `last seen ${age === "" ? "some time" : age} ago` : "",
    relation.confirmed
      ? ""
      : `reported by ${reportedBy.length === 0 ? "one end" : reportedBy.join(", ")} only`,
  ].filter((part) => part !== "");
}
