/** The ports on which the processes of a node accept connections. */
import { fields, list, nonEmptyText, shownText, text, wholeNumber } from "./parse";

export interface ListeningPort {
  protocol: string;
  port: number;
  /** Addresses and ports of the host that lead to this port, for example `0.0.0.0:8080`. */
  published: string[];
  /** Names of the programs that listen. */
  programs: string[];
  /** Whether only its own container or host can reach it. */
  isLocal: boolean;
  /** Why the port can have clients that scope does not see. Empty if it sees all. */
  blindSpot: string;
}

export function parsePort(raw: unknown): ListeningPort | null {
  const f = fields<"ListeningPort">(raw);
  const port = wholeNumber(f?.port);
  if (!f || port === 0) return null;
  return {
    protocol: text(f.protocol) || "tcp",
    port,
    published: list(f.published, nonEmptyText),
    programs: list(f.programs, (program) => shownText(program) || null),
    isLocal: f.reachable === "container" || f.reachable === "host",
    blindSpot: shownText(f.blindSpot),
  };
}
