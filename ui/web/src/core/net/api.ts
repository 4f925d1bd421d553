/**
 * Addresses of the peer's API, and functions to request them. All addresses are relative to the page, so the page works below
 * any path.
 */
import { fields, shownText } from "../protocol/parse";
import type { EdgeCard, NodeCard } from "../model/url";
import { authorization } from "./token";

/** Minimum interval between messages that only change metrics. Changes of nodes and edges are sent at once. */
const METRICS_INTERVAL = "2s";

export type Options = Readonly<Record<string, string>>;

/** Adds a past moment to the options of a request. An empty moment is the present. */
export function optionsAt(options: Options, moment: string): Options {
  return moment === "" ? options : { ...options, timestamp: moment };
}

/** The stream of a topology. */
export function liveUrl(page: string, topologyId: string, options: Options): string {
  const url = new URL("api/live", page);
  url.search = query(options, { topology: topologyId, t: METRICS_INTERVAL });
  url.hash = "";
  return url.href;
}

/** The details of one node. The node's id may contain `/`, `;` and `<`. */
export function detailUrl(page: string, card: NodeCard, options: Options): string {
  const path = `api/topology/${encodeURIComponent(card.topologyId)}/${encodeURIComponent(card.id)}`;
  const url = new URL(path, page);
  url.search = query(options, {});
  url.hash = "";
  return url.href;
}

/** The details of the connections between two nodes. */
export function edgeUrl(page: string, card: EdgeCard, options: Options): string {
  const path = `api/edge/${encodeURIComponent(card.source)}/${encodeURIComponent(card.target)}`;
  const url = new URL(path, page);
  url.search = query({ topology: card.topologyId }, options);
  url.hash = "";
  return url.href;
}

/** The nodes of a topology that match a search. */
export function searchUrl(page: string, topologyId: string, options: Options, search: string): string {
  const url = new URL(`api/search/${encodeURIComponent(topologyId)}`, page);
  url.search = query(options, { t: METRICS_INTERVAL, q: search });
  url.hash = "";
  return url.href;
}

/** The fields that a search can contain, with their values in a topology. */
export function searchFieldsUrl(page: string, topologyId: string, options: Options): string {
  const url = new URL(`api/search/${encodeURIComponent(topologyId)}/fields`, page);
  url.search = query(options, { t: METRICS_INTERVAL });
  url.hash = "";
  return url.href;
}

/**
 * The list of all topologies, with their sizes. The query always has a parameter. Without any parameter, the peer would not
 * apply the default options.
 */
export function topologiesUrl(page: string, options: Options): string {
  const url = new URL("api/topology", page);
  url.search = query(options, { t: METRICS_INTERVAL });
  url.hash = "";
  return url.href;
}

/** An address below the page, such as `api/probes`. */
export function pathUrl(page: string, path: string, parameters: Options = {}): string {
  const url = new URL(path, page);
  url.search ||= query(parameters, {});
  return url.href;
}

export type ApiResponse =
  | { type: "ok"; body: unknown; etag: string }
  /** The body has not changed since the response with the given ETag. */
  | { type: "same" }
  | { type: "missing" }
  /** The peer responds only to a valid token. */
  | { type: "denied" }
  /** The peer responded with an error or with invalid JSON. `body` is its explanation, or `null` if there is none. */
  | { type: "failed"; body: unknown }
  | { type: "unreachable" };

/** Default time limit of a request. After this time the peer counts as unreachable. */
const TIMEOUT_MS = 10_000;

/**
 * Sends one GET request. If `etag` is from an earlier response, the peer sends the body only if it has changed since then.
 * Never throws: if the peer cannot be reached, the result is `unreachable`.
 */
export async function get(
  url: string,
  signal: AbortSignal,
  etag = "",
  timeoutMs = TIMEOUT_MS,
): Promise<ApiResponse> {
  try {
    const response = await fetch(url, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]),
      // The browser does not add this header itself, because the peer does not allow the browser to cache responses.
      headers: { ...authorization(), ...(etag === "" ? {} : { "If-None-Match": etag }) },
    });
    if (response.status === 304) return { type: "same" };
    if (response.status === 401) return { type: "denied" };
    if (response.status === 404) return { type: "missing" };
    if (!response.ok) return { type: "failed", body: await errorBody(response) };
    const body = (await response.json()) as unknown;
    return { type: "ok", body, etag: response.headers.get("etag") ?? "" };
  } catch (error) {
    return error instanceof SyntaxError ? { type: "failed", body: null } : { type: "unreachable" };
  }
}

/** The result of a request that a person waits for. */
export type Outcome =
  | { ok: true; status: number; body: unknown }
  /** `status` is 0 if the peer cannot be reached. `message` is the peer's explanation. It can be empty. */
  | { ok: false; status: number; message: string };

/** Sends a request without a time limit. Never throws. */
export async function request(
  method: "GET" | "POST",
  url: string,
  body?: unknown,
  login = authorization(),
): Promise<Outcome> {
  try {
    const response = await fetch(url, {
      method,
      headers: { ...login, ...(body === undefined ? {} : { "Content-Type": "application/json" }) },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    if (!response.ok) return { ok: false, status: response.status, message: await errorOf(response) };
    const text = await response.text();
    return {
      ok: true,
      status: response.status,
      body: text === "" ? null : (JSON.parse(text) as unknown),
    };
  } catch {
    return { ok: false, status: 0, message: "" };
  }
}

/** The explanation in an error response. Empty if there is none. */
export async function errorOf(response: Response): Promise<string> {
  return messageOf(await errorBody(response));
}

/** The explanation in the body of an error response. Empty if there is none. */
export function messageOf(body: unknown): string {
  return shownText(fields<"Error">(body)?.error);
}

async function errorBody(response: Response): Promise<unknown> {
  try {
    return await response.json();
  } catch {
    return null;
  }
}

/** The past does not change. Its requests are repeated only because one may have failed. */
export const PAST_INTERVAL_MS = 20_000;

/**
 * Calls `ask` immediately, and again `everyMs` after each call has ended. Makes no calls while the page is hidden, except with
 * `whileHidden`. Returns a function that stops the calls.
 */
export function poll(
  everyMs: number,
  ask: (signal: AbortSignal) => Promise<void>,
  { whileHidden = false } = {},
): () => void {
  const off = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let asking = false;
  const run = async (): Promise<void> => {
    clearTimeout(timer);
    if (asking || (document.hidden && !whileHidden) || off.signal.aborted) return;
    asking = true;
    await ask(off.signal);
    asking = false;
    if (!off.signal.aborted) timer = setTimeout(() => void run(), everyMs);
  };
  document.addEventListener("visibilitychange", () => void run(), { signal: off.signal });
  void run();
  return () => {
    off.abort();
    clearTimeout(timer);
  };
}

function query(options: Options, more: Options): string {
  return new URLSearchParams({ ...more, ...options }).toString();
}
