/** A new mock peer for each test. It is only for what a demo cannot do. */
import { beforeEach } from "node:test";
import { afterTest, page, places, waitForNodes } from "./fixture.mjs";
import { MockPeer } from "./mock.mjs";

export let mock;
export let url;

beforeEach(async () => {
  mock = new MockPeer();
  url = await mock.listen();
  afterTest(() => mock.stop());
});

/** Opens the page and waits for the first map. */
export async function open(hash = "", address = url) {
  await page.goto(address + hash);
  await waitForNodes(["client", "web", "api", "redis"]);
  await places();
}
