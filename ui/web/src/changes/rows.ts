/** Groups, sorts and judges the rows of the responses. */
import type { ChangeMark } from "../model/change-marks";
import { sortRows, type Sort } from "../table/sort";
import {
  REACHES,
  type Change,
  type End,
  type OpenPort,
  type Relation,
  type RowNodes,
  type UnusedContainer,
} from "./responses";

export type Destination = Change & { relation: Relation };

/** A container or program with its new destinations. */
export interface Caller {
  client: End;
  /** Ids of its nodes. */
  ids: string[];
  destinations: Destination[];
}

/** Groups new relations by their client. The order of the rows stays, so the client with the newest destination is first. */
export function byCaller(changes: readonly Change[]): Caller[] {
  const callers = new Map<string, Caller>();
  for (const change of changes) {
    const { relation, nodes } = change;
    if (!relation) continue;
    const key = endKey(relation.client);
    const caller = callers.get(key) ?? { client: relation.client, ids: nodes.client, destinations: [] };
    caller.destinations.push({ ...change, relation });
    callers.set(key, caller);
  }
  return [...callers.values()];
}

export function markOf({ kind }: Change): ChangeMark {
  if (/-(new|created|opened)$/.test(kind)) return "new";
  return /-(gone|stopped|closed|lost|oom-kill|unhealthy)$/.test(kind) ? "gone" : "changed";
}

const PORT_KEYS: Readonly<Record<string, (port: OpenPort) => number | string>> = {
  port: ({ port }) => port,
  owner: ({ owner }) => owner.label,
  host: ({ owner }) => owner.host,
  reachable: (port) => REACHES.indexOf(port.reachable) + Number(port.isNeedlesslyPublished),
  users: ({ users, moreUsers }) => users.length + moreUsers,
  lastUsed: ({ users }) => users[0]?.lastSeenMs ?? 0,
};

/** The ports that most machines can reach are first, and among them those that need not be published. */
export const DEFAULT_PORT_SORT: Sort = { columnId: "reachable", descending: true };

/** Ports with the same value are sorted by their number. */
export function sortPorts(ports: readonly OpenPort[], { columnId, descending }: Sort): OpenPort[] {
  const byNumber = sortRows(ports, ({ port }) => port, false);
  return sortRows(byNumber, PORT_KEYS[columnId] ?? (() => 0), descending);
}

/** Separates servers from workers, which listen on no port and so never have incoming connections. The largest ones are first. */
export function splitUnused(
  rows: readonly UnusedContainer[],
): Record<"servers" | "workers", UnusedContainer[]> {
  const sorted = sortRows(rows, ({ memoryBytes }) => memoryBytes ?? "", true);
  return {
    servers: sorted.filter(({ listens }) => listens),
    workers: sorted.filter(({ listens }) => !listens),
  };
}

/** The nodes of an unused container. The response names all replicas of its service, but the row is about one of them. */
export function nodesOfUnused({ id, nodes }: UnusedContainer): RowNodes {
  const own = nodes.subject.filter((node) => node.startsWith(`${id};`));
  return own.length > 0 ? { ...nodes, subject: own } : nodes;
}

export function memoryOf(rows: readonly UnusedContainer[]): number {
  return rows.reduce((sum, { memoryBytes }) => sum + (memoryBytes ?? 0), 0);
}

export function endKey({ kind, label, host }: End): string {
  return [kind, label, host].join("\u0000");
}

export function relationKey({ client, server, protocol, port }: Relation): string {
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
