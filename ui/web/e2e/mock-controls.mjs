/**
 * Tokens and controls of the mock peer. Routes, parameters, status codes and texts are those of a real peer. The comments name the
 * files in `ui/src` that define them. The state of containers is in the nodes of the mock peer.
 */
import { sendJson } from "./mock-json.mjs";

/** Each role includes the roles before it. */
const LEVELS = ["view", "logs", "lifecycle", "exec", "host"];
const includes = (level, needed) => LEVELS.indexOf(level) >= LEVELS.indexOf(needed);

/** Sub-protocols of WebSockets: `auth/credentials.rs`, `terminal.rs`. */
const TOKEN_PROTOCOL = "base64url.bearer.authorization.scope.";
const TERMINAL_PROTOCOL = "v5.channel.k8s.io";

/** Channels of a terminal session: `terminal/messages.rs`. */
const [STDIN, STDOUT, RESULT, RESIZE, PROCESSED] = [0, 1, 3, 4, 5];
const TERMINALS_MAX = 12;

/** Name of the mock peer's host. In URLs, the name of a host can replace the ID of its peer. */
const HOST = "tokyo";

/** Method, path below `api/hosts/{host}/`, role and handler: `router.rs`. */
const ROUTES = [
  ["GET", /^actions$/, "view", "hostActions"],
  ["GET", /^processes\/(\d+)\/actions$/, "view", "processActions"],
  ["POST", /^processes\/(\d+)\/signal$/, "exec", "signal"],
  ["GET", /^containers\/([^/]+)\/actions$/, "view", "containerActions"],
  ["GET", /^containers\/([^/]+)\/logs$/, "logs", "logs"],
  ["GET", /^containers\/([^/]+)$/, "exec", "inspect"],
  ["GET", /^containers\/([^/]+)\/(?:exec|attach)$/, "exec", "terminal"],
  ["GET", /^shell$/, "host", "terminal"],
  ["POST", /^containers\/([^/]+)\/([^/]+)$/, "lifecycle", "change"],
];

/** Label and role of each action, and whether people have to confirm it: `host_api/actions.rs`. */
const ACTIONS = {
  logs: ["Logs", "logs", false],
  exec: ["Terminal", "exec", false],
  attach: ["Attach", "exec", false],
  inspect: ["Inspect", "exec", false],
  start: ["Start", "lifecycle", false],
  stop: ["Stop", "lifecycle", false],
  restart: ["Restart", "lifecycle", false],
  pause: ["Pause", "lifecycle", false],
  unpause: ["Unpause", "lifecycle", false],
  kill: ["Kill", "lifecycle", true],
  remove: ["Remove", "lifecycle", true],
  signal: ["Send a signal", "exec", true],
  shell: ["Terminal", "host", false],
};

/** The possible actions in each state of a container. */
const POSSIBLE = {
  Created: ["start", "remove", "inspect"],
  Running: ["logs", "exec", "attach", "stop", "restart", "pause", "kill", "inspect"],
  Paused: ["logs", "unpause", "inspect"],
  Exited: ["logs", "start", "remove", "inspect"],
};

const NEXT_STATE = {
  start: "Running",
  stop: "Exited (0)",
  restart: "Running",
  pause: "Paused",
  unpause: "Running",
};

/** Signals that end a program if it does not handle them, and the exit code of the program. */
const EXIT_CODES = { HUP: 129, INT: 130, QUIT: 131, KILL: 137, USR1: 138, USR2: 140, TERM: 143 };
const SIGNALS = [...Object.keys(EXIT_CODES), "STOP", "CONT"];

/** A response with a status and `{"error": message}`: `http/error.rs`, `auth/access_error.rs`. */
class Refusal extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export class MockControls {
  constructor(mock) {
    this.mock = mock;
    /** Whether the map needs a token, as in a closed mesh. */
    this.isClosed = false;
    /** Whether the mock is a tenant of a service. */
    this.isHosted = false;
    /** The highest role that this host allows. */
    this.limit = "exec";
    /** Whether the connection counts as encrypted. */
    this.isEncrypted = true;
    this.httpsPort = null;
    /** Roles of unused one-time codes, and of tokens. */
    this.codes = new Map();
    this.tokens = new Map();
    /** All changes that the page has requested, for example `stop web`. */
    this.changes = [];
    /** The error of the next change. `null` if it works. */
    this.nextError = null;
    /**
     * If this is an array, each change adds a function to it, and waits until a test calls the function. If it is `null`, changes
     * finish at once.
     */
    this.held = null;
    /** Whether changes are slow. Then the peer responds before a change is finished. */
    this.isSlow = false;
    /** A promise that new WebSockets wait for. */
    this.beforeSocket = null;
    /** The unfinished change of each container, by container ID. `kill` is never in this map. */
    this.running = new Map();
    /** Names of the containers whose main process reads no input. */
    this.withoutInput = new Set(["api", "redis"]);
    /** Names of the containers whose main process has no terminal. */
    this.withoutTerminal = new Set();
    /** Names of containers that can control the host, and why. */
    this.controlsHost = new Map();
    /** Pids that now belong to newer processes. */
    this.restarted = new Set();
    /** Log lines as `[channel, time, text]`, with channel 1 for standard output and 2 for standard error. */
    this.lines = [
      [1, "2026-12-21T09:58:00.000000001Z", "\u001b[32mINFO\u001b[0m listening on 0.0.0.0:80"],
      [1, "2026-12-21T09:58:02.120000000Z", "GET /health 200 0.4 ms"],
      [2, "2026-12-21T09:58:03.500000000Z", "\u001b[33mWARN\u001b[0m upstream api responded after 1.2 s"],
    ];
    this.readers = new Set();
    this.logRequests = [];
    /** Open terminals. Each has `send`, `end`, `ws`, `typed`, `size` and `url`. */
    this.terminals = new Set();
    /** Number of terminals that the page has opened. */
    this.openedTerminals = 0;
  }

  /** A code that can be exchanged once for a token with this role. */
  createCode(level) {
    const code = `code-${level}-${this.codes.size}`;
    this.codes.set(code, level);
    return code;
  }

  /** A token with this role. Its text is no valid PASETO token, but it has the same form. */
  createToken(level) {
    const payload = Buffer.concat([Buffer.from(JSON.stringify({ level })), Buffer.alloc(64)]);
    const token = `v4.public.${payload.toString("base64url")}.${this.tokens.size}`;
    this.tokens.set(token, level);
    return token;
  }

  /**
   * Responds to requests for tokens and controls. Also refuses all other API requests if the caller may not see the map.
   * Returns whether it has responded.
   */
  async respond(request, response, url, path) {
    try {
      if (path === "api/login") await this.login(request, response);
      else {
        const found = this.authorize(request, path);
        if (!found) return false;
        await this[found.handler](response, { request, url, ...found });
      }
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      sendJson(request, response, error.status, { error: error.message });
    }
    return true;
  }

  /** Why a request for a WebSocket is refused. `null` if the request is accepted. */
  refusalOfSocket(request, path) {
    try {
      const found = this.authorize(request, path);
      if (found?.handler === "logs") this.container(found.ids[0]);
      else if (found) this.checkPlace();
      return null;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return error;
    }
  }

  /** Finds the route of a control, and checks the token. `null` for all other routes. */
  authorize(request, path) {
    const caller = this.caller(request);
    this.check(caller, "view");
    const [, host, rest] = /^api\/hosts\/([^/]+)\/(.*)$/.exec(path) ?? [];
    if (!host) return null;
    const isThis = ({ id, host: name }) => name === host || id === host;
    if (!this.mock.peers.some((peer) => isThis(peer) && peer.life === "live"))
      throw new Refusal(502, `cannot reach ${host}: it does not respond (addresses: 192.0.2.11:4030)`);
    const route = ROUTES.find(([method, pattern]) => method === request.method && pattern.test(rest));
    if (!route) throw new Refusal(404, `/${path} does not exist; see /api/openapi.json for all routes`);
    const [, pattern, level, handler] = route;
    this.check(caller, level);
    return { caller, handler, ids: pattern.exec(rest).slice(1) };
  }

  /** Who sent a request: `Caller::of` in `logins.rs`. */
  caller({ headers }) {
    const protocols = (headers["sec-websocket-protocol"] ?? "").split(/, */);
    const encoded = protocols.find((name) => name.startsWith(TOKEN_PROTOCOL))?.slice(TOKEN_PROTOCOL.length);
    const token = encoded ? Buffer.from(encoded, "base64url").toString() : headers["x-scope-token"];
    if (!token) return { level: this.isClosed ? null : "view", isLoggedIn: false };
    const level = this.tokens.get(token);
    if (!level) throw new Refusal(401, "this token was revoked; run `scope login` for a new one");
    if (level !== "view" && !this.isEncrypted)
      throw new Refusal(
        403,
        "others could read this token on the way, because the connection is not encrypted; use it through a proxy with HTTPS",
      );
    return { level, isLoggedIn: true };
  }

  /** Why a caller may not do something: `Caller::check_level` in `logins.rs`. `null` if the caller may do it. */
  refusal({ level, isLoggedIn }, needed) {
    if (!includes(this.limit, needed))
      return new Refusal(
        403,
        `${HOST} allows nobody more than the role ${this.limit}; to change this, start its peer with \`--controls ${needed}\``,
      );
    if (level && includes(level, needed)) return null;
    return isLoggedIn
      ? new Refusal(
          403,
          `this needs a token with the role ${needed}, and yours has the role ${level}; run \`scope login --role ${needed}\``,
        )
      : new Refusal(401, `this needs a token: run \`sudo scope login\` on ${HOST} and open the link`);
  }

  check(caller, needed) {
    const refusal = this.refusal(caller, needed);
    if (refusal) throw refusal;
  }

  /** Like `auth/api.rs`. */
  async login(request, response) {
    if (request.method === "POST") {
      const { code } = JSON.parse(await body(request));
      const level = this.codes.get(code);
      this.codes.delete(code);
      if (!level)
        throw new Refusal(
          401,
          "this login link was used before, or is older than a day; run `sudo scope login` for a new one",
        );
      sendJson(request, response, 200, { token: this.createToken(level) });
      return;
    }
    const { level, isLoggedIn } = this.caller(request);
    sendJson(request, response, 200, {
      level: level && (includes(this.limit, level) ? level : this.limit),
      id: isLoggedIn ? "4f5e6a7b8c9d0e1f" : null,
      expires: isLoggedIn ? "2027-01-20T10:00:00Z" : null,
      isEncrypted: this.isEncrypted,
      httpsPort: this.httpsPort,
      ...(this.isHosted && { hosted: true }),
    });
  }

  container(id) {
    const node = this.mock.nodes.get(`${id};<container>`);
    if (!node) throw new Refusal(404, `this host has no container ${id}`);
    return node;
  }

  /** Actions as in `host_api/actions.rs`. `controlsHost` says why a terminal in the container can control the host. */
  actions(caller, ids, { controlsHost, ...more } = {}) {
    return ids.map((id) => {
      const [label, level, needsConfirmation] = ACTIONS[id];
      const why = id === "exec" || id === "attach" ? controlsHost : undefined;
      const refusal = this.refusal(caller, why ? "host" : level)?.message ?? "";
      const reason = refusal && why ? `${why}: ${refusal}` : refusal;
      return { id, label, isAllowed: reason === "", reason, needsConfirmation, ...more };
    });
  }

  hostActions(response, { request, caller }) {
    sendJson(request, response, 200, this.actions(caller, ["shell"]));
  }

  processActions(response, { request, caller, ids: [pid] }) {
    sendJson(request, response, 200, this.actions(caller, ["signal"], { started: this.startOf(pid) }));
  }

  containerActions(response, { request, caller, ids: [id] }) {
    const node = this.container(id);
    const hasInput = !this.withoutInput.has(node.label);
    const possible = POSSIBLE[stateOf(node).split(" ")[0]].filter((id) => id !== "attach" || hasInput);
    sendJson(
      request,
      response,
      200,
      this.actions(caller, possible, { controlsHost: this.controlsHost.get(node.label) }),
    );
  }

  /** Start time of a process in clock ticks since boot. */
  startOf(pid) {
    return (this.restarted.has(pid) ? 500_000 : 100_000) + Number(pid);
  }

  /** `host_api.rs`. */
  signal(response, { url, ids: [pid] }) {
    const [signal, started] = [signalOf(url, "TERM"), url.searchParams.get("started") ?? ""];
    if (!/^\d+$/.test(started))
      throw new Refusal(
        400,
        `started="${started}" is not valid; it is the number \`started\` from the list of the process's actions`,
      );
    if (Number(started) !== this.startOf(pid))
      throw new Refusal(404, `process ${pid} has ended, and another process has its number`);
    this.changes.push(`signal ${pid} ${signal}`);
    response.writeHead(204).end();
  }

  /** Like `host_api.rs` and `host_api/changes.rs`. */
  async change(response, { request, url, ids: [id, action] }) {
    const node = this.container(id);
    if (!ACTIONS[action]) throw new Refusal(404, `the action ${action} does not exist`);
    const signal = action === "kill" ? signalOf(url, "KILL") : "";
    if (!POSSIBLE[stateOf(node).split(" ")[0]].includes(action))
      throw new Refusal(409, "the container already has this state");
    if (this.running.has(id) && action !== "kill")
      throw new Refusal(
        409,
        `the container runtime still works on this: ${this.running.get(id)}; wait, or kill the container`,
      );
    this.changes.push([action, node.label, signal].filter(Boolean).join(" "));
    if (action !== "kill") this.running.set(id, action);
    const changed = this.apply(node, action, signal);
    if (this.isSlow)
      sendJson(request, response, 202, { message: `the container runtime still works on this: ${action}` });
    await changed;
    if (!this.isSlow) response.writeHead(204).end();
  }

  async apply(node, action, signal) {
    if (this.held) await new Promise((done) => this.held.push(done));
    if (action !== "kill") this.running.delete(node.id.split(";")[0]);
    if (this.nextError) {
      const message = this.nextError;
      this.nextError = null;
      throw new Refusal(500, message);
    }
    const exitCode = EXIT_CODES[signal];
    const state = action === "kill" ? exitCode && `Exited (${exitCode})` : NEXT_STATE[action];
    if (action === "remove") this.mock.remove(node.id);
    else if (state) this.mock.setState(node, state);
    if (action === "pause" || action === "unpause" || (action === "kill" && !exitCode)) return;
    for (const terminal of this.terminals)
      if (terminal.url.pathname.includes(node.id.split(";")[0])) terminal.exit(137);
  }

  inspect(response, { request, ids: [id] }) {
    const node = this.container(id);
    sendJson(request, response, 200, {
      Id: id,
      Name: `/${node.label}`,
      State: { Status: stateOf(node).split(" ")[0].toLowerCase(), Pid: 1234 },
      Config: {
        Image: `${node.rank}:latest`,
        Tty: !this.withoutTerminal.has(node.label),
        Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "DB_PASSWORD=***"],
        Labels: { "com.example.note": "<b>bold</b>" },
      },
    });
  }

  /** Sends the log until now, each line with its time: `host_api/logs.rs`. */
  logs(response, { url, ids: [id] }) {
    this.container(id);
    response.writeHead(200, { "content-type": "text/plain; charset=utf-8" });
    const lines = this.linesOf(url).map(([, time, text]) => `${time} ${text}\n`);
    response.end(lines.join(""));
  }

  /** The lines that a request wants. */
  linesOf({ searchParams }) {
    const since = Number(searchParams.get("since") ?? 0) * 1000;
    const lines = this.lines.filter(([, time]) => Date.parse(time) >= since);
    return lines.slice(-(searchParams.get("tail") ?? lines.length));
  }

  /**
   * Sends a log, and new lines as they appear: `host_api/log_socket.rs`. A real peer sends more only after the page has
   * responded.
   */
  follow(ws, url) {
    this.logRequests.push(url.search);
    const write = ([channel, time, text]) => {
      const content = Buffer.from(`${time} ${text}\n`);
      // Like a real peer, this splits a line after 64 KiB.
      for (let from = 0; from < content.length; from += 65_536) {
        const part = content.subarray(from, from + 65_536);
        const header = Buffer.from([channel, 0, 0, 0, 0, 0, 0, 0]);
        header.writeUInt32BE(part.length, 4);
        ws.send(Buffer.concat([header, part]));
      }
    };
    for (const line of this.linesOf(url)) write(line);
    const reader = { write, ws };
    this.readers.add(reader);
    ws.on("close", () => this.readers.delete(reader));
  }

  /** A time that is later than the times of all lines. */
  nextTime() {
    return new Date(Math.max(Date.now(), Date.parse(this.lines.at(-1)[1]) + 1)).toISOString();
  }

  /** Adds a line, as if a container had written it. */
  log(text, channel = 1, time = this.nextTime()) {
    this.lines.push([channel, time, text]);
    for (const { write } of this.readers) write(this.lines.at(-1));
  }

  /** Interrupts all logs that somebody follows. */
  interruptLogs() {
    for (const { ws } of this.readers) ws.terminate();
  }

  checkPlace() {
    if (this.terminals.size >= TERMINALS_MAX)
      throw new Refusal(
        503,
        `${HOST} has ${TERMINALS_MAX} open terminals, which is the limit for one token; close one`,
      );
  }

  /** Refuses a request for a terminal that does not open a WebSocket: `terminal.rs`. */
  terminal() {
    this.checkPlace();
    throw new Refusal(
      426,
      `this route is a WebSocket with the sub-protocol ${TERMINAL_PROTOCOL}; a proxy in between must pass on the headers Upgrade and Connection`,
    );
  }

  /** Responds to a WebSocket whose request was not refused. */
  open(ws, url) {
    if (url.pathname.endsWith("/logs")) this.follow(ws, url);
    else this.openTerminal(ws, url);
  }

  /**
   * Connects a terminal to a program that prints its input. After the input `exit 3`, it ends with exit code 3:
   * `terminal/session.rs`.
   */
  openTerminal(ws, url) {
    const size = (columns, rows) => `${columns}x${rows}`;
    const window = Number(url.searchParams.get("window"));
    const terminal = {
      ws,
      url,
      typed: "",
      size: size(url.searchParams.get("columns"), url.searchParams.get("rows")),
      /** Number of bytes that the page has not acknowledged yet, and the highest number so far. */
      open: 0,
      openMax: 0,
      waiting: Buffer.alloc(0),
      send: (text) => {
        terminal.waiting = Buffer.concat([terminal.waiting, Buffer.from(text)]);
        flush();
      },
      end: (result) => {
        ws.send(Buffer.concat([Buffer.from([RESULT]), Buffer.from(JSON.stringify(result))]));
        ws.close(1000, "the session has ended");
      },
      exit: (code) => terminal.end(resultOf(code)),
    };
    const flush = () => {
      const part = terminal.waiting.subarray(0, Math.min(window - terminal.open, 16_384));
      if (part.length === 0) return;
      terminal.waiting = terminal.waiting.subarray(part.length);
      terminal.open += part.length;
      terminal.openMax = Math.max(terminal.openMax, terminal.open);
      ws.send(Buffer.concat([Buffer.from([STDOUT]), part]));
      flush();
    };
    ws.on("message", (message) => {
      const content = message.subarray(1).toString();
      if (message[0] === RESIZE) {
        const { Width, Height } = JSON.parse(content);
        terminal.size = size(Width, Height);
      }
      // An acknowledgement that is no decimal number is ignored. Then no more output follows.
      if (message[0] === PROCESSED && /^\d+$/.test(content)) {
        terminal.open -= Number(content);
        flush();
      }
      if (message[0] === STDIN) this.type(terminal, content);
    });
    ws.on("close", () => this.terminals.delete(terminal));
    this.terminals.add(terminal);
    this.openedTerminals += 1;
    const [, id] = /\/containers\/([^/]+)\//.exec(url.pathname) ?? [];
    if (id && stateOf(this.container(id)) !== "Running")
      terminal.end({ status: "Failure", message: "this container does not run" });
    else terminal.send("$ ");
  }

  type(terminal, content) {
    terminal.typed += content;
    terminal.send(content.replaceAll("\r", "\r\n").replaceAll("\x7f", "\b \b"));
    if (!content.includes("\r")) return;
    const [, code] = /exit ?(\d*)\r$/.exec(terminal.typed) ?? [];
    if (code === undefined) terminal.send("$ ");
    else terminal.exit(Number(code));
  }
}

/**
 * Selects a sub-protocol for a WebSocket. The page sends its token as the name of a sub-protocol too. This name is
 * never selected.
 */
export function selectProtocol(offered) {
  return [...offered].find((name) => !name.startsWith(TOKEN_PROTOCOL)) ?? false;
}

/** The result of a program: `terminal/messages.rs`. */
function resultOf(code) {
  if (code === 0) return { status: "Success" };
  return {
    status: "Failure",
    reason: "NonZeroExitCode",
    message: `the command ended with exit code ${code}`,
    details: { causes: [{ reason: "ExitCode", message: String(code) }] },
  };
}

/** The signal in a query: `host_api/signals.rs`. */
function signalOf(url, fallback) {
  const signal = url.searchParams.get("signal") ?? fallback;
  if (!SIGNALS.includes(signal))
    throw new Refusal(
      400,
      `signal="${signal}" is not valid; it is a name such as TERM, or a number from 1 to 64`,
    );
  return signal;
}

function stateOf(node) {
  return node.metadata.find(({ id }) => id === "docker_container_state_human").value;
}

async function body(request) {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}
