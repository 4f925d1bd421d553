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
  // An earlier test may have had the same port, and left its token in the browser.
  const browser = await page.context().newCDPSession(page);
  await browser.send("Storage.clearDataForOrigin", {
    origin: new URL(url).origin,
    storageTypes: "local_storage",
  });
  await browser.detach();
});

/** Opens the page and waits for the first map. */
export async function open(hash = "", address = url) {
  await page.goto(address + hash);
  await waitForNodes(["client", "web", "api", "redis"]);
  await places();
}
