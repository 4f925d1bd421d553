/** Runs the real program, without privileges and with a temporary state directory. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const PROGRAM =
  process.env.SCOPE_BIN ?? fileURLToPath(new URL("../../../target/debug/scope", import.meta.url));

/** The tests need no capabilities, so root drops them. `setpriv` keeps the pid. */
const UNPRIVILEGED = process.getuid() === 0 ? ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] : [];

/** Runs a command to its end, and returns its output. */
export async function runProgram(words, env = {}) {
  const { stdout } = await promisify(execFile)(PROGRAM, words, { env });
  return stdout.trim();
}

/**
 * Starts a command that keeps running. Returns the first `url` that it prints, the function `stop`, and the function `run`, which
 * runs another command with the same state directory.
 */
export async function startProgram(...words) {
  if (!existsSync(PROGRAM))
    throw new Error(`${PROGRAM} does not exist: run \`make page-e2e\`, or set SCOPE_BIN to the program`);
  const state = await mkdtemp(join(tmpdir(), "scope-state-"));
  const [command, ...args] = [...UNPRIVILEGED, PROGRAM, ...words];
  // The user's variables, such as SCOPE_SECRET, must not configure the program.
  const env = {
    PATH: process.env.PATH,
    SCOPE_LOG: "error",
    SCOPE_STATE_DIR: state,
    SCOPE_SERVICE_STATE_DIR: state,
  };
  const child = spawn(command, args, { env, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "exit").finally(() => rm(state, { recursive: true, force: true }));
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  const stop = async () => {
    process.off("exit", kill);
    kill();
    await ended;
  };
  const run = (...other) => runProgram(other, env);
  for await (const line of createInterface(child.stdout)) {
    const [url] = /http:\/\/\S+/.exec(line) ?? [];
    if (url) return { url, stop, run };
  }
  await stop();
  throw new Error(`${PROGRAM} has ended before it printed an address`);
}

/** Seconds of the story in `topology/src/demo/story.rs`. Each state lasts for at least three minutes. */
export const STORY = { outage: 100, outageAndSilence: 480, healthy: 1620 };

/** Starts a peer with made-up hosts, which `topology/src/demo/services.rs` describes. Port 0 takes any free port. */
export function startDemo(containers, port = 0, second = STORY.outageAndSilence) {
  // `browser.mjs` resolves this name.
  const name = "--allow-host=other-machine.test";
  return startProgram(
    "launch",
    `--demo=${containers}`,
    `--demo-skip=${second}`,
    `--http-addr=127.0.0.1:${port}`,
    name,
  );
}

/** Starts a peer that observes the processes of this machine, and calls it `tokyo`. It uses no container runtime and no DNS. */
export function startHost(...flags) {
  const sourcesOff = [
    "--no-docker",
    "--no-cri",
    "--no-orchestrators",
    "--no-ebpf",
    "--no-conntrack",
    "--no-names",
  ];
  return startProgram("launch", "--hostname=tokyo", ...sourcesOff, ...flags);
}
