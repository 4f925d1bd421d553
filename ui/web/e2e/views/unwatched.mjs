/** The page names a real machine that connects to a host but runs no peer. The user can dismiss it. */
import assert from "node:assert/strict";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(
  async (page) => {
    const list = page.getByRole("dialog", { name: "Add a host" });
    await page.locator("#peers-button").click();
    await page.getByRole("button", { name: "Add a host" }).click();
    const stranger = list.getByRole("listitem").filter({ hasText: /uses port 8080 · talks to alpha/ });
    const [address] = /^10\.77\.0\.\d+/.exec(await stranger.innerText());
    await list.getByRole("button", { name: "Copy the command" }).click();
    const command = await page.evaluate(() => navigator.clipboard.readText());
    assert.match(command, /^sudo scope join .*10\.77\.0\.\d+/);
    assert.equal(command, await list.getByRole("code").innerText());
    await checkLooks(page, "unwatched");

    await list.getByRole("button", { name: `Dismiss ${address}`, exact: true }).click();
    await page.reload();
    await page.getByRole("button", { name: "Add a host" }).click();
    await list.getByText("Dismissed in this browser (1)").click();
    await list.getByRole("button", { name: `Restore ${address}`, exact: true }).click();
    await list.getByRole("button", { name: `Dismiss ${address}`, exact: true }).waitFor();
  },
  { permissions: ["clipboard-read", "clipboard-write"] },
);
