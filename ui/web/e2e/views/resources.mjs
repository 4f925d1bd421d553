/** The resources view shows the real usage of hosts, containers and processes. */
import assert from "node:assert/strict";
import { chooseInView } from "../bars.mjs";
import { checkLooks, onRealPage } from "../real-page.mjs";

await onRealPage(async (page) => {
  const view = page.getByRole("region", { name: "Resources" });
  const row = (name) => view.getByRole("group", { name, exact: true });
  const button = (name, within = view) => within.getByRole("button", { name });

  await chooseInView(page, "Resources");
  await row("alpha")
    .getByText(/^[\d.]+ [MG]B of [\d.]+ GB · [\d.]+ %$/)
    .waitFor();

  // The containers are tiny compared with the machine, so they have boxes of their own only without the rest.
  await button("Only containers").click();
  await button(/^Outside containers: [\d.]+ [MG]B/, row("alpha")).waitFor();
  await button("Only containers").click();
  await button(/^Outside containers/, row("alpha")).waitFor({ state: "detached" });
  const cruncher = button(/^cruncher: [\d.]+ [KM]B · [\d.]+ % of beta · limit 64 MB$/, row("beta"));
  await cruncher.hover();
  await view.getByText("Container · beta").waitFor();
  await checkLooks(page, "resources");

  await page.locator("#search").fill("cruncher");
  await cruncher.and(page.locator(".found")).waitFor();
  await row("alpha").and(page.locator(".pale")).waitFor();
  await page.locator("#search").fill("");
  await page.locator("#search").blur();

  // `cruncher` computes in a shell, with pauses.
  await button("CPU").click();
  await button(/^cruncher: 0\.\d+ cores/, row("beta")).waitFor();
  await button("Zoom into beta").click();
  await button("Zoom into cruncher").click();
  assert.match(decodeURIComponent(page.url()), /inside=\w+;<host>\/\w{64};<container>/);
  const shell = row("sh")
    .filter({ hasText: /0\.\d+ cores/ })
    .first();
  await button("sh", shell).click();
  await page.getByRole("complementary", { name: "Details of sh" }).getByText("while true").first().waitFor();
});
