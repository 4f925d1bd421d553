/** Prepares the rows of the panel "Changes": groups them by client, and gives them marks and keys. */
import type { ChangeMark } from "../../core/model/change-marks";
import type { Change, End, Connection } from "./responses";

export type Destination = Change & { connection: Connection };

/** A container or program with its new destinations. */
export interface Caller {
  client: End;
  /** Ids of its nodes. */
  ids: string[];
  destinations: Destination[];
}

/** Groups new connections by their client. The order of the rows stays, so the client with the newest destination is first. */
export function byCaller(changes: readonly Change[]): Caller[] {
  const callers = new Map<string, Caller>();
  for (const change of changes) {
    const { connection, nodes } = change;
    if (!connection) continue;
    const key = endKey(connection.client);
    const caller = callers.get(key) ?? { client: connection.client, ids: nodes.client, destinations: [] };
    caller.destinations.push({ ...change, connection });
    callers.set(key, caller);
  }
  return [...callers.values()];
}

export function markOf({ kind }: Change): ChangeMark {
  if (/-(new|created|opened)$/.test(kind)) return "new";
  return /-(gone|stopped|closed|lost|oom-kill|unhealthy)$/.test(kind) ? "gone" : "changed";
}

export function endKey({ kind, label, host }: End): string {
  return [kind, label, host].join("\u0000");
}

export function connectionKey({ client, server, protocol, port }: Connection): string {
  return [endKey(client), endKey(server), protocol, port].join("\u0000");
}

/**
 * Gives each row a unique key, so that a row keeps the focus when a new response arrives. New rows are at the top, so equal rows are
 * counted from the bottom.
 */
export function keyed<Row>(rows: readonly Row[], keyOf: (row: Row) => string): { key: string; row: Row }[] {
  const counts = new Map<string, number>();
  const withKey = (row: Row): { key: string; row: Row } => {
    const key = keyOf(row);
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return { key: `${counts.get(key)} ${key}`, row };
  };
  return [...rows].reverse().map(withKey).reverse();
}
