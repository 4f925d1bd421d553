/**
 * Addresses of the controls of a host. The peer that serves the page forwards these requests to the peer on that host, which
 * checks the token and acts.
 */
import type { Change, Target } from "../model/control";

/** Maximum number of bytes of terminal output that wait in the browser. The host sends more when these are processed. */
export const OUTPUT_WINDOW_BYTES = 131_072;

export interface LogRange {
  /** Only lines since this time, in seconds since 1970. A negative value counts from now, by the host's clock. `null`: no limit. */
  sinceSeconds: number | null;
  /** Number of lines from the end of the log. `null`: no limit. */
  tail: number | null;
  /** No lines after this time. `tail` then counts from there. */
  until?: string;
  /** Only the lines that match this regular expression, and have at least this level. The host searches. */
  grep?: string;
  level?: string;
}

/** The actions that are possible now. */
export function actionsUrl(page: string, target: Target): string {
  return targetUrl(page, target, "actions", {});
}

/** What the user has chosen for a change: the signal to send, or the number of replicas. */
export type ChangeOptions = Partial<Record<"signal" | "replicas", string>>;

/** The address for a change. */
export function changeUrl(
  page: string,
  target: Target,
  change: Change,
  options: ChangeOptions & { started: string },
): string {
  return targetUrl(page, target, change, options);
}

/** The logs of a container, each line with its time. With `outline`, they are in frames that have the level of each line. */
export function logsUrl(
  page: string,
  target: Target,
  range: LogRange,
  { follow = false, outline = false } = {},
): string {
  return targetUrl(page, target, "logs", {
    timestamps: "1",
    follow: follow ? "1" : "",
    outline: outline ? "1" : "",
    until: range.until ?? "",
    grep: range.grep ?? "",
    level: range.level ?? "",
    since: range.sinceSeconds === null ? "" : String(range.sinceSeconds),
    tail: range.tail === null ? "" : String(range.tail),
  });
}

/** The values of a container's environment variables. */
export function environmentUrl(page: string, target: Target): string {
  return targetUrl(page, target, "environment", {});
}

/** The raw description of a container. */
export function inspectUrl(page: string, target: Target): string {
  return targetUrl(page, target, "", {});
}

/** The WebSocket of a terminal session. `command` is only for `exec`. If it is empty, the host chooses a shell. */
export function terminalUrl(
  page: string,
  target: Target,
  action: "exec" | "attach" | "shell",
  command: readonly string[],
  size: { columns: number; rows: number },
): string {
  const url = new URL(
    targetUrl(page, target, action, {
      tty: "1",
      columns: String(size.columns),
      rows: String(size.rows),
      window: String(OUTPUT_WINDOW_BYTES),
    }),
  );
  for (const word of command) url.searchParams.append("command", word);
  url.protocol = url.protocol === "https:" ? "wss:" : "ws:";
  return url.href;
}

/** An address below that of the target. Empty parameters are left out. */
function targetUrl(page: string, target: Target, path: string, params: Record<string, string>): string {
  const { kind, host, id } = target;
  const folder = {
    container: ["containers", id],
    process: ["processes", id],
    object: ["objects", id],
    host: [],
  }[kind];
  const parts = [host, ...folder, path].filter((part) => part !== "").map(encodeURIComponent);
  const url = new URL(`api/hosts/${parts.join("/")}`, page);
  url.search = new URLSearchParams(Object.entries(params).filter(([, value]) => value !== "")).toString();
  return url.href;
}
