/** The maps of the demos keep their shapes. `live-lab.mjs` checks the same with real containers. */
import { test } from "node:test";
import { STORY } from "./demo.mjs";
import { changeLive, demo, REDIS } from "./demo-fixture.mjs";
import { page, places } from "./fixture.mjs";
import { assertSteady } from "./positions.mjs";

for (const containers of [20, 50]) {
  test(`unrelated containers move nothing in the demo of ${containers}`, async () => {
    let extras = [];
    const live = await changeLive((message) => message.nodes.push(...extras));
    await page.goto(await demo(containers, STORY.healthy));
    const added = ["aardvark", "zebra"];
    const unrelated = (label, i) => ({
      ...live.named(REDIS),
      key: 10_000 + i,
      id: label,
      label,
      rank: label,
      metadata: [],
    });
    await assertSteady(page, {
      labels: Object.keys(await places()),
      added,
      add: () => live.put(...(extras = added.map(unrelated))),
      remove: () => (extras = []),
    });
  });
}
