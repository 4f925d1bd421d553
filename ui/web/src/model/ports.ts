/** The ports on which the processes of a node accept connections. */
import { fields, list, nonEmptyText, shownText, text, wholeNumber } from "./parse";

export interface ListeningPort {
  protocol: string;
  port: number;
  /** Addresses on which the port is open, for example `127.0.0.1`. */
  addresses: string[];
  /** Addresses and ports of the host that lead to this port, for example `0.0.0.0:8080`. */
  published: string[];
  /** Names of the programs that listen. */
  programs: string[];
}

export function parsePort(raw: unknown): ListeningPort | null {
  const f = fields<"ListeningPort">(raw);
  const port = wholeNumber(f?.port);
  if (!f || port === 0) return null;
  return {
    protocol: text(f.protocol) || "tcp",
    port,
    addresses: list(f.addresses, nonEmptyText),
    published: list(f.published, nonEmptyText),
    programs: list(f.programs, (program) => shownText(program) || null),
  };
}
