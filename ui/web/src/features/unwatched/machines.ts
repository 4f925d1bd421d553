/** The machines that talk to the cluster but run no peer: the response of `api/unwatched`. */
import {
  fields,
  list,
  quantity,
  shownText,
  wholeNumber,
  withId,
  type Fields,
} from "../../core/protocol/parse";

export interface Machine {
  address: string;
  /** Empty if no name is known. */
  name: string;
  /** The hosts that have connections with it. */
  hosts: string[];
  /** Its ports to which the cluster connects. */
  serves: number[];
  /** The ports of the cluster to which it connects. */
  uses: number[];
  /** Whether it has the first or last address of its network, as routers usually do. */
  mayBeRouter: boolean;
}

export interface Unwatched {
  /** Number of all machines. The peer lists only the first ones. */
  total: number;
  machines: Machine[];
  /** Adds a machine to the mesh, if it runs there. Empty if the peer does not know it. */
  command: string;
  hint: string;
}

export function parseUnwatched(raw: unknown): Unwatched {
  const response = fields<"UnwatchedResponse">(raw) ?? {};
  const byAddress = new Map(list(response.machines, parseMachine).map((one) => [one.address, one]));
  return {
    total: Math.max(byAddress.size, wholeNumber(response.total)),
    machines: [...byAddress.values()],
    // People paste the command into a shell, so it must have no hidden characters.
    command: shownText(response.command),
    hint: shownText(response.hint),
  };
}

const parseMachine = withId("address", (f: Fields<"Machine">, address) => ({
  address: shownText(address),
  name: shownText(f.name),
  hosts: list(f.hosts, shownText),
  serves: list(f.serves, quantity),
  uses: list(f.uses, quantity),
  mayBeRouter: f.mayBeRouter === true,
}));
