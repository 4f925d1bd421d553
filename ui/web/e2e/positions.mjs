/** Checks that people can learn a map by heart. */
import assert from "node:assert/strict";

const LIST = '[aria-label="On the map"]';

/** Waits until these nodes are on the map, and returns their positions. Without `labels`, it returns all nodes. */
export async function positionsOf(page, labels) {
  for (const label of labels ?? [])
    await page.locator(`${LIST} [data-label="${label}"][data-x]`).first().waitFor({ state: "attached" });
  const all = await page.$$eval(`${LIST} [data-x]`, (items) =>
    items.map(({ dataset: { label, x, y } }) => [label, { x: Number(x), y: Number(y) }]),
  );
  return Object.fromEntries(all.filter(([label]) => labels?.includes(label) ?? true));
}

/** Loads the page like a browser that has never seen it. */
export async function reloadAsNew(page) {
  await page.evaluate(() => {
    localStorage.removeItem("scope.layouts-2");
    Storage.prototype.setItem = () => undefined;
  });
  await page.reload();
}

/** The pairs of nodes in which the first was neither right of the second nor below it, and now the reverse is true. A stack has one place. */
export function swaps(before, after) {
  const precedes = (map, a, b) => ["x", "y"].every((axis) => map[a][axis] <= map[b][axis] + 1);
  const labels = Object.keys(before);
  const pairs = labels.flatMap((a) => labels.filter((b) => b !== a).map((b) => [a, b]));
  return pairs.filter(([a, b]) => precedes(before, a, b) && !precedes(before, b, a) && precedes(after, b, a));
}

/** `add` starts containers with the labels `added`, which have no connections, and `remove` removes them. */
export async function assertSteady(page, { labels, added, add, remove }) {
  await reloadAsNew(page);
  const first = await positionsOf(page, labels);
  await add();
  const grown = await positionsOf(page, [...labels, ...added]);
  assert.deepEqual(await positionsOf(page, labels), first, "after an update");
  await page.reload();
  assert.deepEqual(await positionsOf(page, [...labels, ...added]), grown, "after a reload");

  await reloadAsNew(page);
  const fresh = await positionsOf(page, labels);
  assert.deepEqual(swaps(first, fresh), [], "in a new browser");
  await remove();
  await page.reload();
  assert.deepEqual(await positionsOf(page, labels), fresh, "after the removal");
  await reloadAsNew(page);
  assert.deepEqual(await positionsOf(page, labels), first, "in a new browser with the first graph");
}
