/**
 * Reads the logs of a container, of all its replicas or of a group, and those of their successors. The peer finds these containers, as it does
 * for `scope logs`.
 */
import type { Target } from "../../../core/model/control";
import { list, shownText, text, withId, type Fields } from "../../../core/protocol/parse";
import { errorOf, get, pathUrl, poll } from "../../../core/net/api";
import { logsUrl, type LogRange } from "../../../core/net/control";
import { authorization } from "../../../core/net/token";
import { paneStrings } from "../strings";
import { LINES_MAX } from "./line-view";
import type { LogLine } from "./lines";
import { byTime, sortKey } from "./resume";
import { LogStream, readOlder, type LogEvents, type LogState } from "./stream";

/** Interval of the search for successors and new replicas. */
const SEARCH_MS = 2000;

/** The old lines of all replicas arrive within this time, and are ordered. Later lines are shown as they arrive. */
const ORDER_MS = 1000;

/** Maximum number of logs. A host allows another peer as many. */
const STREAMS_MAX = 32;

interface Replica {
  id: string;
  host: string;
  name: string;
  /** A name that its successor has too. */
  place: string;
  /** Empty if no orchestrator has started it. */
  workload: string;
  state: string;
}

export interface Workload {
  name: string;
  /** Its project or namespace. Empty if it has none. */
  project: string;
  replicas: number;
  /** Whether the logs of all replicas are read. */
  isMerged: boolean;
}

export interface ReplicaEvents extends Omit<LogEvents, "onLines"> {
  onLines(lines: readonly ReplicaLine[]): void;
  onWorkload(workload: Workload): void;
}

/** `replica` is empty unless the logs are merged. */
export type ReplicaLine = LogLine & { replica: string; container: string };

/** Which logs are read. */
export interface Selection {
  /** A project, or the reference of a problem. Empty for the workload of the container. */
  group: string;
  /** If it is undefined, the logs are merged if the container is one of several replicas, and runs. */
  isMerged: boolean | undefined;
}

export class ReplicaLogs {
  private readonly streams = new Map<string, { target: Target; stream: LogStream; state: LogState }>();
  private own: Replica | undefined;
  private hasStarted = false;
  private hasTooMany = false;
  /** The lines that wait for those of the other replicas. */
  private held: ReplicaLine[] | null = null;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private readonly stopSearch: () => void;
  private readonly group: string;
  private isMerged: boolean | undefined;

  constructor(
    private readonly target: Target,
    private readonly range: LogRange,
    { group, isMerged }: Selection,
    private readonly events: ReplicaEvents,
  ) {
    this.group = group;
    this.isMerged = group === "" ? isMerged : true;
    this.stopSearch = poll(SEARCH_MS, (signal) => this.search(signal));
  }

  /** The containers that have not been removed. */
  get targets(): Target[] {
    const exists = (state: LogState): boolean => state.type !== "refused" || state.reason !== "";
    return [...this.streams.values()].filter(({ state }) => exists(state)).map(({ target }) => target);
  }

  /** The last `count` lines of all logs up to a time. `null` if no host gives them now. */
  async older(until: string, count: number, signal: AbortSignal): Promise<ReplicaLine[] | null> {
    const read = async (target: Target): Promise<ReplicaLine[]> =>
      this.named(await readOlder(target, until, count, signal), target);
    const results = await Promise.allSettled(this.targets.map(read));
    const logs = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    return logs.length === 0 ? null : byTime(logs.flat()).slice(-count);
  }

  close(): void {
    this.stopSearch();
    clearTimeout(this.timer);
    for (const { stream } of this.streams.values()) stream.close();
  }

  private async search(signal: AbortSignal): Promise<void> {
    this.own ??= (await find(this.target.id, signal))?.containers[0];
    const name = this.group || this.own?.workload || this.own?.place;
    const found = name ? await find(name, signal, this.group !== "") : undefined;
    if (signal.aborted) return;
    // While the containers are missing, the name can mean other ones.
    const all = found && found.name === name ? found.containers : [];
    const isFirst = !this.hasStarted;
    this.hasStarted = true;
    this.isMerged ??= all.length > 1 && this.own?.state === "running";
    if (isFirst && this.isMerged) {
      this.held = [];
      this.timer = setTimeout(() => this.releaseUnlessSearching(), ORDER_MS);
    } else if (isFirst) this.open(this.target, this.range);
    const wanted = all.filter(
      ({ place, state }) => state !== "created" && (this.isMerged || place === this.own?.place),
    );
    this.follow(wanted, isFirst ? this.range : { ...this.range, tail: null });
    const project = /^(.*)\//.exec(this.own?.workload ?? "")?.[1] ?? "";
    this.events.onWorkload({ name: shownText(name), project, replicas: all.length, isMerged: this.isMerged });
    this.events.onState(this.state());
  }

  private follow(wanted: readonly Replica[], range: LogRange): void {
    // Swarm keeps old containers, so their logs never end.
    for (const [id, { stream }] of this.streams) {
      if (this.streams.size < STREAMS_MAX || wanted.length === 0 || wanted.some((it) => it.id === id))
        continue;
      stream.close();
      this.streams.delete(id);
    }
    this.hasTooMany = wanted.length > STREAMS_MAX;
    for (const { id, host, name } of wanted)
      if (!this.streams.has(id) && this.streams.size < STREAMS_MAX)
        this.open({ ...this.target, id, host, name }, range);
  }

  private open(target: Target, range: LogRange): void {
    const stream = new LogStream(target, range, {
      onLines: (lines) => this.add(this.named(lines, target)),
      onState: (state) => {
        entry.state = state;
        this.events.onState(this.state());
      },
      whenReady: () => this.events.whenReady(),
    });
    const entry = { target, stream, state: { type: "loading" } as LogState };
    this.streams.set(target.id, entry);
  }

  private named(lines: readonly LogLine[], { id, name }: Target): ReplicaLine[] {
    return lines.map((line) => ({ ...line, replica: this.isMerged ? name : "", container: id }));
  }

  private add(lines: readonly ReplicaLine[]): void {
    if (!this.held) return this.events.onLines(lines);
    this.held = this.held.concat(lines);
    if (this.held.length > LINES_MAX) this.release();
  }

  private releaseUnlessSearching(): void {
    const isSearching = [...this.streams.values()].some(({ state }) => state.type === "searching");
    if (isSearching) this.timer = setTimeout(() => this.releaseUnlessSearching(), ORDER_MS);
    else this.release();
  }

  /** Passes on the lines that wait for those of other logs. */
  release(): void {
    const lines = withoutGaps(byTime(this.held ?? []), this.range.tail);
    this.held = null;
    if (lines.length > 0) this.events.onLines(lines);
    this.events.onState(this.state());
  }

  /** The first problem of a replica, with its name unless all have it. The removal of a container is none while another one exists. */
  private state(): LogState {
    const all = [...this.streams.values()];
    for (const { target, state } of all)
      if (state.type === "lost" || (state.type === "refused" && state.reason !== ""))
        return this.isMerged && !all.every((other) => JSON.stringify(other.state) === JSON.stringify(state))
          ? { ...state, reason: paneStrings.logOfReplica(target.name, state.reason || paneStrings.logLost) }
          : state;
    if (this.hasTooMany) return { type: "refused", reason: paneStrings.logTooMany(STREAMS_MAX) };
    const searches = all.flatMap(({ state }) => (state.type === "searching" ? [state] : []));
    if (searches.length > 0) {
      const bytes = searches.reduce((sum, search) => sum + search.bytes, 0);
      return { type: "searching", bytes, reachedMs: Math.min(...searches.map((search) => search.reachedMs)) };
    }
    if (this.held || all.some(({ state }) => state.type === "loading")) return { type: "loading" };
    return all.find(({ state }) => state.type !== "refused")?.state ?? { type: "refused", reason: "" };
  }
}

/** The last lines of a busy log begin later than those of a quiet one. Before that, the merged log would lack some of its lines. */
function withoutGaps(lines: ReplicaLine[], tail: number | null): ReplicaLine[] {
  const counts = new Map<string, number>();
  const start = lines.findLastIndex(({ container }) => {
    counts.set(container, (counts.get(container) ?? 0) + 1);
    return counts.get(container) === tail;
  });
  const oldest = sortKey(lines[start]?.time ?? "");
  return lines.filter(({ time }) => sortKey(time) >= oldest);
}

/** The logs of containers as one file, or the reason of a refusal. With several containers, each line begins with a name. */
export async function readLogs(
  targets: readonly Target[],
  range: LogRange,
  signal: AbortSignal,
): Promise<Blob | string> {
  const lines: { time: string; text: string }[] = [];
  for (const target of targets) {
    const response = await fetch(logsUrl(document.baseURI, target, range), {
      headers: authorization(),
      signal,
    });
    if (!response.ok) return errorOf(response);
    if (targets.length === 1) return response.blob();
    for (const line of (await response.text()).split("\n"))
      if (line !== "") lines.push({ time: line.split(" ", 1)[0] ?? "", text: `${target.name} | ${line}\n` });
  }
  return new Blob(byTime(lines).map((line) => line.text));
}

/** The meaning of a name. Undefined if it has none or several, or if the request has failed. */
async function find(
  name: string,
  signal: AbortSignal,
  isGroup = false,
): Promise<{ name: string; containers: Replica[] } | undefined> {
  const replica = withId("id", (f: Fields<"NamedContainer">, id) => ({
    id,
    host: text(f.host),
    name: shownText(f.name),
    place: text(f.place),
    workload: text(f.workload),
    state: text(f.state),
  }));
  const meaning = withId("name", (f: Fields<"NameMatch">, name) => ({
    name,
    containers: list(f.containers, replica),
  }));
  const response = await get(
    pathUrl(document.baseURI, "api/containers", isGroup ? { name, groups: "1" } : { name }),
    signal,
  );
  const meanings = response.type === "ok" ? list(response.body, meaning) : [];
  return meanings.length === 1 ? meanings[0] : undefined;
}
