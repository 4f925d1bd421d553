/** What containers share: the response of `api/sharing`. */
import { fields, list, shownText, wholeNumber, withId, type Fields } from "../model/parse";

export type GroupKind = "network" | "namespace" | "volume";

export interface Member {
  /** Id of the container's node. */
  id: string;
  label: string;
  /** The address in a network, or the path of a volume. Can be empty. */
  detail: string;
  isReadOnly: boolean;
}

/** The containers that share one network, network namespace or volume. The first member of a namespace is its owner. */
export interface Group {
  /** Unique among the groups of all kinds. */
  id: string;
  kind: GroupKind;
  name: string;
  /** Empty for a network that spans hosts. */
  host: string;
  members: Member[];
}

export interface Sharing {
  /** The groups with at least two members, sorted by kind, name and host. */
  groups: Group[];
  /** What the peer has left out, because the response would be too large. */
  omitted: number;
}

export function parseSharing(raw: unknown): Sharing {
  const response = fields<"Sharing">(raw) ?? {};
  return {
    groups: [
      ...parseGroups(response.networks, "network"),
      ...parseGroups(response.namespaces, "namespace"),
      ...parseGroups(response.volumes, "volume"),
    ],
    omitted: wholeNumber(response.omitted),
  };
}

function parseGroups(raw: unknown, kind: GroupKind): Group[] {
  const parseGroup = withId("id", (f: Fields<"Group">, id) => ({
    id: `${kind}:${id}`,
    kind,
    name: shownText(f.name),
    host: shownText(f.host),
    members: withUniqueIds(list(f.members, parseMember)),
  }));
  return withUniqueIds(list(raw, parseGroup))
    .filter(({ members }) => members.length > 1)
    .sort((a, b) => a.name.localeCompare(b.name) || a.host.localeCompare(b.host));
}

const parseMember = withId("id", (f: Fields<"Member">, id) => ({
  id,
  label: shownText(f.label),
  detail: shownText(f.detail),
  isReadOnly: f.readOnly === true,
}));

function withUniqueIds<T extends { id: string }>(entries: readonly T[]): T[] {
  const seen = new Set<string>();
  return entries.filter(({ id }) => !seen.has(id) && seen.add(id));
}
