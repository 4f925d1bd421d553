/**
 * Measures how fast a peer answers the page's requests for the past, including HTTP, compression and JSON:
 *
 *   scope launch --demo 1200     # 50 hosts; let it run for six minutes
 *   node e2e/history-speed.mjs http://localhost:4040/
 *
 * The peer keeps a replay for a minute. Only the first request builds one from nothing.
 */
const STEPS = 40;

const base = process.argv[2] ?? "http://localhost:4040/";

async function timed(path, parameters = {}) {
  const start = performance.now();
  const response = await fetch(new URL(`${path}?${new URLSearchParams(parameters)}`, base));
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  const text = await response.text();
  return { ms: performance.now() - start, answer: JSON.parse(text) };
}

function print(name, times) {
  const sorted = times.toSorted((a, b) => a - b).map((ms) => ms.toFixed(1));
  console.log(`${name}: median ${sorted[sorted.length >> 1]} ms, maximum ${sorted.at(-1)} ms`);
}

const map = (parameters) => timed("api/history/map", { topology: "containers", ...parameters });
const { from, to } = (await timed("api/history")).answer;
const at = (share) => new Date(Date.parse(from) + share * (Date.parse(to) - Date.parse(from))).toISOString();

let last = await map({ timestamp: at(0.3) });
console.log(`first past map, ${last.answer.nodes.length} nodes: ${last.ms.toFixed(1)} ms`);

const requests = {
  "next change": () => ({ timestamp: last.answer.timestamp, move: "later" }),
  "previous change": () => ({ timestamp: last.answer.timestamp, move: "earlier" }),
  "jump to another time": (step) => ({ timestamp: at(0.1 + ((step * 0.37) % 0.8)) }),
};
for (const [name, request] of Object.entries(requests)) {
  const times = [];
  for (let step = 0; step < STEPS; step++) {
    last = await map({ ...request(step), since: last.answer.position, only: "structure" });
    if (last.answer.atEnd) throw new Error("the history has too few changes: let the peer run longer");
    times.push(last.ms);
  }
  print(name, times);
}
