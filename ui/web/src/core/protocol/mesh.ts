/**
 * Types and parser for `GET api/peers`: the mesh as seen by the serving peer, the one that serves this page. All times are
 * by the clock of that peer.
 */
import {
  fields,
  list,
  nonEmptyText,
  number,
  shownText,
  text,
  wholeNumber,
  withId,
  type Fields,
} from "./parse";
import type { Liveness } from "./peer-counts";

export interface MeshLink {
  address: string;
  incoming: boolean;
  /** `null` if not measured yet. */
  rttMs: number | null;
  bytesIn: number;
  bytesOut: number;
}

export interface MeshPeer {
  id: string;
  host: string;
  addresses: string[];
  agent: string;
  liveness: Liveness;
  heardAtMs: number;
  /** Number of versions of this peer's facts that the serving peer does not have yet. */
  lag: number;
  /** `null` if the serving peer has no direct connection to this peer. Then other peers forward this peer's facts. */
  link: MeshLink | null;
  isSelf: boolean;
}

export interface DiscoveredName {
  name: string;
  state: string;
  addresses: string[];
}

export interface Mesh {
  open: boolean;
  listen: string[];
  problems: string[];
  names: DiscoveredName[];
  /** In the order of the response: the serving peer, then live peers, then suspect ones, then gone ones. */
  peers: MeshPeer[];
}

/** Unknown values count as `suspect`. */
export function parseLiveness(raw: unknown): Liveness {
  return raw === "live" || raw === "gone" ? raw : "suspect";
}

function parseLink(raw: unknown): MeshLink | null {
  const f = fields<"PeerLinkReport">(raw);
  return (
    f && {
      // A service knows only the IP address of a host, because a proxy may be in between. It reports port 0.
      address: text(f.address).replace(/:0$/, ""),
      incoming: f.direction === "incoming",
      rttMs: typeof f.rttMs === "number" ? f.rttMs : null,
      bytesIn: number(f.bytesIn),
      bytesOut: number(f.bytesOut),
    }
  );
}

const parseName = withId("name", (f: Fields<"DiscoveryNameReport">, name): DiscoveredName => ({
  name,
  state: text(f.state),
  addresses: list(f.addresses, nonEmptyText),
}));

/** Parses `GET api/peers`. Returns `null` if the response is not an object. */
export function parseMesh(raw: unknown): Mesh | null {
  const f = fields<"MeshReport">(raw);
  if (!f) return null;
  const own = fields<"LocalPeerReport">(f.mesh) ?? {};
  const atMs = Date.parse(text(f.time)) || 0;
  const parsePeer = withId("id", (p: Fields<"PeerReport">, id): MeshPeer => ({
    id,
    host: shownText(p.host),
    addresses: list(p.addresses, nonEmptyText),
    agent: shownText(p.agent),
    liveness: parseLiveness(p.life),
    heardAtMs: atMs - number(p.lastHeardMs),
    lag: wholeNumber(p.lag),
    link: parseLink(p.link),
    isSelf: p.isSelf === true,
  }));
  return {
    open: own.open === true,
    listen: list(own.listen, nonEmptyText),
    problems: list(own.problems, nonEmptyText),
    names: list(f.discovery, parseName),
    peers: list(f.peers, parsePeer),
  };
}

/** The last characters of a peer id. The first characters are the same for all peers. */
export function shortId(id: string): string {
  return `…${id.slice(-6)}`;
}

/** The version in an agent string such as `scope/0.1.0`. */
export function versionOf(agent: string): string {
  return agent.replace(/^scope\//, "");
}
