/**
 * Finds the cause of an outage in three calls, with the official client of the Model Context Protocol. `scope/tests/e2e/logs.rs` runs it,
 * after `shop/api` has crashed on another host.
 *
 *   node e2e/mcp.mjs URL TOKEN_WITH_VIEW TOKEN_WITH_LOGS MARKER
 */
import assert from "node:assert/strict";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";

const [url, viewToken, logsToken, marker] = process.argv.slice(2);

async function connect(token, mode) {
  const client = new Client({ name: "test", version: "1" }, { versionNegotiation: { mode } });
  const requestInit = { headers: { authorization: `Bearer ${token}` } };
  await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit }));
  return client;
}

async function call(client, name, parameters = {}) {
  const { content, isError } = await client.callTool({ name, arguments: parameters });
  assert.ok(!isError, content[0].text);
  assert.ok(content[0].text.length < 8000, `the result of ${name} is short`);
  return JSON.parse(content[0].text);
}

// Older clients begin with a handshake, and newer ones do not.
for (const mode of ["legacy", "auto"]) {
  const agent = await connect(logsToken, mode);
  const { tools } = await agent.listTools();
  assert.ok(tools.length === 7 && tools.every((tool) => tool.annotations.readOnlyHint));
  assert.doesNotMatch(JSON.stringify(tools), /"type":\[/, "some clients refuse a list of types");

  const [problem] = (await call(agent, "problems")).problems;
  assert.match(problem.summary, /^shop\/api crashed with exit code 3/);
  assert.match(problem.differences.flatMap((it) => it.untrustedLogLines).join(), new RegExp(marker));
  const details = await call(agent, "details", { name: problem.subject });
  assert.deepEqual([details.hosts, details.facts.State], [["beta"], "Exited (3)"]);
  const { logs } = await call(agent, "logs", { name: problem.subject, level: "fatal" });
  assert.match(logs[0].untrustedLogLines.at(-1), new RegExp(`unknown option.*${marker}`));
  await agent.close();
}

const viewer = await connect(viewToken, "auto");
assert.doesNotMatch(JSON.stringify(await call(viewer, "problems")), new RegExp(marker));
const refused = await viewer.callTool({ name: "logs", arguments: { name: "shop/api" } });
assert.ok(refused.isError && !refused.content[0].text.includes(marker), refused.content[0].text);
const { changes } = await call(viewer, "changes", { host: "beta" });
assert.ok(changes.some((change) => change.subject === "shop/api"));
await viewer.close();
