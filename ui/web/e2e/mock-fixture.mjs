/** A new mock peer for each test. It is only for what a demo cannot do. */
import { beforeEach } from "node:test";
import { afterTest, clearStorage, page, places, waitForNodes } from "./fixture.mjs";
import { MockPeer } from "./mock.mjs";

export let mock;
export let url;

beforeEach(async () => {
  mock = new MockPeer();
  url = await mock.listen();
  afterTest(() => mock.stop());
  await clearStorage(url);
});

/** Opens the page and waits for the first map. */
export async function open(hash = "") {
  await page.goto(url + hash);
  await waitForNodes(["client", "web", "api", "redis"]);
  await places();
}
