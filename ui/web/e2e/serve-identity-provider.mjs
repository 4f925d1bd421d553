/**
 * Runs the identity provider on a free port of loopback, for tests without a browser. Prints its issuer, reads the redirect address of
 * the client, and prints a second line when it is ready. Ends with its input.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { createProvider } from "./identity-provider.mjs";

const server = createServer();
await once(server.listen(0, "127.0.0.1"), "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
console.log(issuer);
const input = createInterface({ input: process.stdin }).on("close", () => process.exit());
const [redirect] = await once(input, "line");
server.on("request", createProvider(issuer, redirect));
console.log("ready");
