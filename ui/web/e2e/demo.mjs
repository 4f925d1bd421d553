/** Runs the real program with made-up hosts: `scope launch --demo`. `topology/src/demo/services.rs` lists its containers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const PROGRAM =
  process.env.SCOPE_BIN ?? fileURLToPath(new URL("../../../target/debug/scope", import.meta.url));

/** A demo needs no capabilities, so root drops them. `setpriv` keeps the pid. */
const UNPRIVILEGED = process.getuid() === 0 ? ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] : [];

/**
 * Starts a demo, and returns the `url` of its page and the function `stop`. Port 0 takes any free port. A demo has no mesh, no DNS and
 * no probe.
 */
export async function startDemo(containers, port = 0) {
  if (!existsSync(PROGRAM))
    throw new Error(`${PROGRAM} does not exist: run \`make page-e2e\`, or set SCOPE_BIN to the program`);
  const state = await mkdtemp(join(tmpdir(), "scope-demo-"));
  const flags = [`--demo=${containers}`, `--http-addr=127.0.0.1:${port}`, `--state-dir=${state}`];
  // `browser.mjs` resolves this name.
  flags.push("--allow-host=other-machine.test");
  const [command, ...args] = [...UNPRIVILEGED, PROGRAM, "launch", ...flags];
  // The user's variables, such as SCOPE_SECRET, must not configure the demo.
  const env = { PATH: process.env.PATH, SCOPE_LOG: "error" };
  const child = spawn(command, args, { env, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "exit").finally(() => rm(state, { recursive: true, force: true }));
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  const stop = async () => {
    process.off("exit", kill);
    kill();
    await ended;
  };
  for await (const line of createInterface(child.stdout)) {
    const [url] = /http:\/\/\S+/.exec(line) ?? [];
    if (url) return { url, stop };
  }
  await stop();
  throw new Error(`${PROGRAM} has ended before it served the page`);
}
