/**
 * The controls of the mock peer. Routes, parameters, status codes and texts are those of a real peer. The comments name the files in
 * `ui/src` that define them. The state of containers is in the nodes of the mock peer. A token is just the name of its role.
 */
import { sendJson } from "./mock-json.mjs";

/** Each role includes the roles before it. */
const ROLES = ["view", "logs", "lifecycle", "exec", "host"];
const includes = (role, needed) => ROLES.indexOf(role) >= ROLES.indexOf(needed);

/** Sub-protocols of WebSockets: `auth/credentials.rs`, `terminal.rs`. */
const TOKEN_PROTOCOL = "base64url.bearer.authorization.scope.";
const TERMINAL_PROTOCOL = "v5.channel.k8s.io";

/** Channels of a terminal session: `ui/api/src/terminal.rs`. */
const [STDIN, STDOUT, RESULT, RESIZE, PROCESSED] = [0, 1, 3, 4, 5];

/** The result of a program that has ended with exit code 3: `ui/api/src/terminal.rs`. */
const EXIT_3 = {
  status: "Failure",
  reason: "NonZeroExitCode",
  message: "the command ended with exit code 3",
  details: { causes: [{ reason: "ExitCode", message: "3" }] },
};

/** Name of the mock peer's host. In URLs, the name of a host can replace the ID of its peer. */
const HOST = "tokyo";

/** Method, path below `api/hosts/{host}/`, role and handler: `router.rs`. */
const ROUTES = [
  ["GET", /^actions$/, "view", "hostActions"],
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
  kill: ["Kill", "lifecycle", true],
  remove: ["Remove", "lifecycle", true],
  shell: ["Terminal", "host", false],
};

/** The possible actions in each state of a container. */
const POSSIBLE = {
  Running: ["logs", "exec", "attach", "stop", "restart", "pause", "kill", "inspect"],
  Exited: ["logs", "start", "remove", "inspect"],
};

const NEXT_STATE = { start: "Running", stop: "Exited (0)", restart: "Running", kill: "Exited (129)" };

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
    /** The highest role that this host allows. */
    this.limit = "exec";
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
    /** Names of the containers whose main process has no terminal. */
    this.withoutTerminal = new Set();
    /** Names of containers that can control the host, and why. */
    this.controlsHost = new Map();
    /** Log lines as `[channel, time, text]`, with channel 1 for standard output and 2 for standard error. */
    this.lines = [
      [1, "2026-12-21T09:58:00.000000001Z", "\u001b[32mINFO\u001b[0m listening on 0.0.0.0:80"],
      [1, "2026-12-21T09:58:02.120000000Z", "GET /health 200 0.4 ms"],
      [2, "2026-12-21T09:58:03.500000000Z", "\u001b[33mWARN\u001b[0m upstream api responded after 1.2 s"],
    ];
    this.readers = new Set();
    this.logRequests = [];
    /** Open terminals. Each has `send`, `ws`, `typed`, `size` and `url`. */
    this.terminals = new Set();
    /** Number of terminals that the page has opened. */
    this.openedTerminals = 0;
  }

  /** Responds to requests for the login and for controls. Returns whether it has responded. */
  async respond(request, response, url, path) {
    try {
      const found = path === "api/login" ? { handler: "login" } : this.authorize(request, path);
      if (!found) return false;
      await this[found.handler](response, { request, url, ...found });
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
      return null;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return error;
    }
  }

  /** Finds the route of a control, and checks the token. `null` for all other routes. */
  authorize(request, path) {
    const [, host, rest] = /^api\/hosts\/([^/]+)\/(.*)$/.exec(path) ?? [];
    if (!host) return null;
    if (this.mock.peers[host] !== "live")
      throw new Refusal(502, `cannot reach ${host}: it does not respond (addresses: 192.0.2.11:4030)`);
    const route = ROUTES.find(([method, pattern]) => method === request.method && pattern.test(rest));
    if (!route) throw new Refusal(404, `/${path} does not exist; see /api/openapi.json for all routes`);
    const [, pattern, role, handler] = route;
    const caller = this.caller(request);
    const refusal = this.refusal(caller, role);
    if (refusal) throw refusal;
    return { caller, handler, ids: pattern.exec(rest).slice(1) };
  }

  /** Who sent a request: `Caller::of` in `logins.rs`. */
  caller({ headers }) {
    const protocols = (headers["sec-websocket-protocol"] ?? "").split(/, */);
    const encoded = protocols.find((name) => name.startsWith(TOKEN_PROTOCOL))?.slice(TOKEN_PROTOCOL.length);
    const token = encoded ? Buffer.from(encoded, "base64url").toString() : headers["x-scope-token"];
    return { role: token ?? "view", isLoggedIn: token !== undefined };
  }

  /** Why a caller may not do something: `Caller::check_role` in `logins.rs`. `null` if the caller may do it. */
  refusal({ role, isLoggedIn }, needed) {
    if (!includes(this.limit, needed))
      return new Refusal(
        403,
        `${HOST} limits everybody to the role ${this.limit}; to change this, start its peer with \`--controls ${needed}\``,
      );
    if (includes(role, needed)) return null;
    return isLoggedIn
      ? new Refusal(
          403,
          `this needs a token with the role ${needed}, and yours has the role ${role}; run \`scope login --role ${needed}\``,
        )
      : new Refusal(401, `this needs a token: run \`sudo scope login\` on ${HOST} and open the link`);
  }

  login(response, { request }) {
    const { role, isLoggedIn } = this.caller(request);
    sendJson(request, response, 200, {
      role,
      id: isLoggedIn ? "4f5e6a7b8c9d0e1f" : null,
      isEncrypted: true,
    });
  }

  container(id) {
    const node = this.mock.nodes.get(`${id};<container>`);
    if (!node) throw new Refusal(404, `this host has no container ${id}`);
    return node;
  }

  /** Actions as in `host_api/actions.rs`. `controlsHost` says why a terminal in the container can control the host. */
  actions(caller, ids, controlsHost) {
    return ids.map((id) => {
      const [label, role, needsConfirmation] = ACTIONS[id];
      const why = id === "exec" || id === "attach" ? controlsHost : undefined;
      const refusal = this.refusal(caller, why ? "host" : role)?.message ?? "";
      const reason = refusal && why ? `${why}: ${refusal}` : refusal;
      return { id, label, isAllowed: reason === "", reason, needsConfirmation };
    });
  }

  hostActions(response, { request, caller }) {
    sendJson(request, response, 200, this.actions(caller, ["shell"]));
  }

  containerActions(response, { request, caller, ids: [id] }) {
    const node = this.container(id);
    const possible = POSSIBLE[stateOf(node).split(" ")[0]];
    sendJson(request, response, 200, this.actions(caller, possible, this.controlsHost.get(node.label)));
  }

  /** Like `host_api.rs` and `host_api/changes.rs`. */
  async change(response, { request, url, ids: [id, action] }) {
    const node = this.container(id);
    this.changes.push([action, node.label, url.searchParams.get("signal")].filter(Boolean).join(" "));
    const changed = this.apply(node, action);
    if (this.isSlow)
      sendJson(request, response, 202, { message: `the container runtime still works on this: ${action}` });
    await changed;
    if (!this.isSlow) response.writeHead(204).end();
  }

  async apply(node, action) {
    if (this.held) await new Promise((done) => this.held.push(done));
    if (this.nextError) {
      const message = this.nextError;
      this.nextError = null;
      throw new Refusal(500, message);
    }
    if (action === "remove") this.mock.remove(node.id);
    else this.mock.setState(node, NEXT_STATE[action]);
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
    const lines = this.linesOf(url);
    if (url.searchParams.has("outline")) response.end(Buffer.concat(lines.flatMap(frames)));
    else response.end(lines.map(([, time, text]) => `${time} ${text}\n`).join(""));
  }

  /** The lines that a request wants. */
  linesOf({ searchParams }) {
    const since = Number(searchParams.get("since") ?? 0) * 1000;
    const pattern = new RegExp(searchParams.get("grep") ?? "", "i");
    const lines = this.lines.filter(([, time, text]) => Date.parse(time) >= since && pattern.test(text));
    return lines.slice(-(searchParams.get("tail") ?? lines.length));
  }

  /**
   * Sends a log, and new lines as they appear: `host_api/log_socket.rs`. A real peer sends more only after the page has
   * responded.
   */
  follow(ws, url) {
    this.logRequests.push(url.search);
    const write = (line) => frames(line).forEach((frame) => ws.send(frame));
    for (const line of this.linesOf(url)) write(line);
    if (!url.searchParams.has("follow")) return ws.close(1000);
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

  /** Refuses a request for a terminal that does not open a WebSocket: `terminal.rs`. */
  terminal() {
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
    terminal.send("$ ");
  }

  type(terminal, content) {
    terminal.typed += content;
    terminal.send(content.replaceAll("\r", "\r\n").replaceAll("\x7f", "\b \b"));
    if (terminal.typed.endsWith("exit 3\r")) {
      terminal.ws.send(Buffer.concat([Buffer.from([RESULT]), Buffer.from(JSON.stringify(EXIT_3))]));
      terminal.ws.close(1000, "the session has ended");
    } else if (content.includes("\r")) terminal.send("$ ");
  }
}

/**
 * Selects a sub-protocol for a WebSocket. The page sends its token as the name of a sub-protocol too. This name is
 * never selected.
 */
export function selectProtocol(offered) {
  return [...offered].find((name) => !name.startsWith(TOKEN_PROTOCOL)) ?? false;
}

function stateOf(node) {
  return node.metadata.find(({ id }) => id === "docker_container_state_human").value;
}

/** The pieces of a line in Docker's format. Like a real peer, this splits a line after 64 KiB. */
function frames([channel, time, text]) {
  const content = Buffer.from(`${time} ${text}\n`);
  return Array.from({ length: Math.ceil(content.length / 65_536) }, (_, i) => {
    const part = content.subarray(i * 65_536, (i + 1) * 65_536);
    const header = Buffer.from([channel, 0, 0, 0, 0, 0, 0, 0]);
    header.writeUInt32BE(part.length, 4);
    return Buffer.concat([header, part]);
  });
}
