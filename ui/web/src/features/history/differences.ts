/** Describes how one node differs between two moments. Ages and metrics are ignored. */
import { HIDDEN_ROWS, stateOf } from "../../core/model/collections";
import { IMAGE_NAME, IMAGE_TAG } from "../../core/model/image";
import type { MetadataRow, NodeSummary } from "../../core/protocol/protocol";
import { historyStrings } from "./strings";

/** Rows that change all the time, hidden rows, and rows that {@link propertiesOf} shows in another form. */
const IGNORED_ROWS: ReadonlySet<string> = new Set(["threads", IMAGE_NAME, IMAGE_TAG, ...HIDDEN_ROWS]);

/** Rows in which each node differs from the one that it replaces. */
const ROWS_OF_INSTANCE: ReadonlySet<string> = new Set([
  "docker_container_id",
  "docker_container_ips",
  "docker_container_restart_count",
  "pid",
  "ppid",
]);

/** The random id of a task at the end of a name in a Swarm. */
const SWARM_TASK = /\.[a-z0-9]{20,}$/;

/** Uptimes are whole seconds, and the offset of a host's clock varies a little. */
const START_TOLERANCE_MS = 2000;

/** A new node replaces a removed one if both have the same identity: the same name, on the same host and in the same container. */
export function identityOf({ id, label, parents }: NodeSummary): string {
  const places = parents.filter(({ topologyId }) => topologyId === "hosts" || topologyId === "containers");
  // Only processes, containers and pods have parents. Other nodes are never replaced.
  if (places.length === 0) return id;
  return [label, ...places.map((place) => place.label)]
    .map((name) => name.replace(SWARM_TASK, ""))
    .join("\u0000");
}

/** Describes how `now` differs from `old`, which is the same node at `earlierMs` or the node that it has replaced. */
export function differencesOf(old: NodeSummary, now: NodeSummary, earlierMs: number): string[] {
  const isReplaced = old.id !== now.id;
  const notes: string[] = [];
  if (isReplaced) notes.push(historyStrings.replaced);
  else if (startOf(old) !== null && (startOf(now) ?? 0) > earlierMs + START_TOLERANCE_MS)
    notes.push(historyStrings.restarted);
  if (!old.stale !== !now.stale)
    notes.push(now.stale ? historyStrings.fellSilent : historyStrings.reportsAgain);
  const [before, after] = [propertiesOf(old), propertiesOf(now)];
  for (const [id, { label }] of new Map([...before, ...after])) {
    const [from, to] = [before.get(id)?.value ?? "", after.get(id)?.value ?? ""];
    if (from !== to && !(isReplaced && ROWS_OF_INSTANCE.has(id)))
      notes.push(historyStrings.property(label, from, to));
  }
  return notes;
}

/** When the node started. `null` if it does not run, or if its uptime has stopped because its host is silent. */
function startOf({ metadata, receivedMs, stale }: NodeSummary): number | null {
  const uptime = metadata.find(({ dataType }) => dataType === "duration");
  return uptime && !stale ? receivedMs - 1000 * Number(uptime.value) : null;
}

function propertiesOf(node: NodeSummary): Map<string, Pick<MetadataRow, "label" | "value">> {
  const valueOf = (id: string): string | undefined => node.metadata.find((row) => row.id === id)?.value;
  const image = valueOf(IMAGE_NAME);
  const rows = [
    { id: "name", label: historyStrings.name, value: node.label.replace(SWARM_TASK, "") },
    // The peer omits the tag `latest`.
    {
      id: "image",
      label: historyStrings.image,
      value: image ? [image, valueOf(IMAGE_TAG) ?? []].flat().join(":") : "",
    },
    {
      id: "members",
      label: historyStrings.members,
      value: node.stack && stateOf(node) === "" ? node.labelMinor : "",
    },
    ...node.metadata.filter(
      ({ id, dataType }) => !IGNORED_ROWS.has(id) && dataType !== "duration" && dataType !== "datetime",
    ),
  ];
  return new Map(rows.map((row) => [row.id, row]));
}
