/** The real server for page tests. The tests of a file share their demos, and add faults only in their own page. */
import { after } from "node:test";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { startDemo } from "./demo.mjs";
import { clearStorage, page, places, waitForNodes } from "./fixture.mjs";

/** The containers of the default demo. The proxy uses web and api, web uses api and redis, and api uses redis and postgres. */
export const [PROXY, WEB, API, POSTGRES, REDIS] = ["proxy", "web", "api", "postgres", "redis"].map(
  (service) => `shop-${service}-1`,
);
export const SHOP = [PROXY, WEB, API, POSTGRES, REDIS, "The Internet", "api.stripe.com"];

/** The story of a demo goes on, so a test never gets an old demo. */
const AGE_MAX_MS = 20_000;

let shared;

after(() => shared?.stop());

/** The address of a demo with this number of containers, at this second of its story. The page has nothing stored for it. */
export async function demo(containers = 5, second = undefined) {
  if (
    shared?.containers !== containers ||
    shared.second !== second ||
    Date.now() - shared.startedMs > AGE_MAX_MS
  ) {
    await shared?.stop();
    shared = { ...(await startDemo(containers, 0, second)), containers, second, startedMs: Date.now() };
  }
  await clearStorage(shared.url);
  return shared.url;
}

/** Opens the page of the default demo, waits for the first map, and returns the address of the demo. */
export async function open(hash = "", address) {
  address ??= await demo();
  await page.goto(address + hash);
  await waitForNodes(SHOP);
  await places();
  return address;
}

/** The summaries of the nodes on the map of containers, by their labels. */
export async function nodesOf(address) {
  const { nodes } = await (
    await fetch(`${address}api/topology/containers?system=application&stopped=running&pseudo=hide`)
  ).json();
  return Object.fromEntries(Object.values(nodes).map((node) => [node.label, node]));
}

/** Lets `edit` change the body of each response whose URL matches `pattern`. */
export function editJson(pattern, edit) {
  return page.route(pattern, async (route) => {
    // Without this header, the response always has a body.
    const headers = { ...route.request().headers(), "if-none-match": "" };
    const response = await route.fetch({ headers });
    const json = await response.json();
    edit(json);
    await route.fulfill({ response, json });
  });
}

/**
 * The page gets only the first message of each live stream, so its map stays as it is. `edit` can change this message; its second
 * argument finds a node by its label. Returns a function that sends a further message.
 */
export async function freezeLive(edit = () => undefined) {
  let send;
  await page.routeWebSocket(/api\/live/, (socket) => {
    send = (message) => socket.send(deflateRawSync(JSON.stringify(message)));
    const forward = send;
    let isFirst = !socket.url().includes("since=");
    socket.connectToServer().onMessage((compressed) => {
      if (!isFirst) return;
      isFirst = false;
      const message = JSON.parse(inflateRawSync(compressed));
      edit(message, (label) => message.nodes.find((node) => node.label === label));
      forward(message);
    });
  });
  return (message) => send(message);
}

/** Like {@link freezeLive}, but returns functions that find, change and remove the nodes of the stream. */
export async function changeLive(edit = () => undefined) {
  let first;
  const send = await freezeLive((message, named) => {
    first = structuredClone(message);
    edit(message, named);
  });
  const sendDiff = (diff) => send({ position: first.position, time: first.time, rows: first.rows, ...diff });
  return {
    /** A node as the demo has sent it. */
    named: (label) => first.nodes.find((node) => node.label === label),
    put: (...nodes) => sendDiff({ nodes }),
    remove: (...nodes) => sendDiff({ removed: nodes.map(({ key }) => key) }),
  };
}

/** How a problem names the container of a node. */
export function partyOf(name, { id, parents }) {
  const host = parents.find(({ topologyId }) => topologyId === "hosts");
  return { name, host: host.id.split(";")[0], container: id.split(";")[0] };
}
