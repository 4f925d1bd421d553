/** The layers show real networks, volumes and namespaces, and the host names of proxies are links. */
import assert from "node:assert/strict";
import { chooseInView } from "../bars.mjs";
import { clickNode, waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  await waitForTexts(page, ["web", "photos.example.org", "media.example.org"]);
  await showsNetworks(page);
  await showsVolumes(page);
  await showsLinksAndSharers(page);
});

async function showsNetworks(page) {
  const places = () =>
    page.$$eval("[data-label][data-x]", (all) => all.map(({ dataset }) => [dataset.x, dataset.y]));
  const before = await places();
  await chooseInView(page, "Networks");
  const list = page.getByRole("region", { name: "Networks" });
  await list.getByRole("button", { name: /front.*1 of 1 possible pair talks/ }).waitFor();
  await list.getByRole("button", { name: /vpn.*network namespace, used by download/ }).waitFor();
  await waitForTexts(page, ["B", "F", "V"]);
  assert.deepEqual(await places(), before, "a layer moves no node");
  await checkLooks(page, "networks");

  const back = list.getByRole("button", { name: /back.*1 of 3 possible pairs talk/ });
  await back.hover();
  await waitForTexts(page, ["web", "db", "backup"], ["proxy", "vpn"]);
  await back.click();
  await page.reload();
  await back.and(page.locator('[aria-pressed="true"]')).waitFor();
  await waitForTexts(page, ["web", "db", "backup"], ["proxy", "vpn"]);
}

async function showsVolumes(page) {
  await page.keyboard.press("n");
  const list = page.getByRole("region", { name: "Volumes" });
  await list.getByRole("button", { name: /photos.*1 may write, 1 only reads/ }).waitFor();
  await waitForTexts(page, ["photos", "P", "proxy"], ["B"]);
  await checkLooks(page, "volumes");
}

async function showsLinksAndSharers(page) {
  await clickNode(page, "web");
  const details = page.getByRole("complementary");
  const sharers = details.getByRole("list", { name: "Volume photos" }).getByRole("listitem");
  await sharers.filter({ hasText: /backup\s+\/photos\s+only reads/ }).waitFor();
  await sharers.filter({ hasText: /web\s+\/photos\s+may write/ }).waitFor();
  await assertLink(details);
  await assertLink(page.locator(".pane"));

  await page.keyboard.press("Escape");
  await chooseInView(page, "Table");
  await assertLink(page.getByRole("grid"));
}

async function assertLink(place) {
  const link = place.getByRole("link", { name: "photos.example.org" });
  assert.deepEqual(await link.evaluate(({ href, target, rel }) => [href, target, rel]), [
    "https://photos.example.org/",
    "_blank",
    "noopener noreferrer",
  ]);
}
