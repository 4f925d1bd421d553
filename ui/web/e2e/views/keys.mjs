/** The keys, high contrast and reduced motion. */
import assert from "node:assert/strict";
import { chooseInMenu, openView } from "../bars.mjs";
import { waitForTexts } from "../map-texts.mjs";
import { checkLooks, LOGS_LINK, onRealPage } from "../real-page.mjs";

const parameter = (page, name) =>
  page.evaluate((name) => new URLSearchParams(location.hash.split("?")[1]).get(name), name);

await onRealPage(
  async (page) => {
    await pressKeysBeforeTheirCodeArrives(page);
    await useInputMethod(page);
    await pressKeysOfWeaveScope(page);
    await switchSingleKeysOff(page);
    await reduceMotion(page);
    await raiseContrast(page);
  },
  { link: LOGS_LINK },
);

async function pressKeysBeforeTheirCodeArrives(page) {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route(/assets\/Shortcuts\.js/, (route) => released.then(() => route.fallback()));
  await page.reload();
  await waitForTexts(page, ["web", "db"]);
  await page.keyboard.press("t");
  await page.keyboard.type("/cruncher");
  assert.equal(await parameter(page, "view"), null);
  release();
  await page.waitForURL(/q=cruncher/);
  assert.equal(await parameter(page, "view"), "table");
  await page.keyboard.press("Escape");
  await page.locator("#search").blur();
  await page.keyboard.press("g");
}

/** Enter and Escape accept and discard a word of an input method. These are the events of Chromium and of Safari. */
async function useInputMethod(page) {
  const field = page.locator("#search");
  await page.keyboard.press("/");
  await field.fill("web");
  for (const key of ["Enter", "Escape"])
    for (const sign of [{ isComposing: true }, { keyCode: 229 }])
      await field.dispatchEvent("keydown", { key, ...sign });
  assert.equal(await field.inputValue(), "web");
  await page.keyboard.press("Escape");
  await page.keyboard.press("Escape");
}

async function pressKeysOfWeaveScope(page) {
  const menu = await openView(page);
  await menu.locator("option", { hasText: "Memory" }).first().waitFor({ state: "attached" });
  await page.keyboard.press("Escape");
  const steps = [
    ["t", "view", "table"],
    ["r", "view", "resources"],
    ["g", "view", null],
    [">", "metric", "docker_cpu_total_usage"],
    ["Shift+>", "metric", "docker_memory_usage"],
    // This is how Windows reports AltGr.
    ["Control+Alt+<", "metric", "docker_cpu_total_usage"],
    ["q", "metric", null],
  ];
  for (const [key, name, value] of steps) {
    await page.keyboard.press(key);
    assert.equal(await parameter(page, name), value, `after ${key}`);
  }
  await page.keyboard.type("/db");
  assert.equal(await parameter(page, "q"), "db");
  await page.keyboard.press("Escape");
  assert.equal(await parameter(page, "q"), null);
  await page.keyboard.press("Escape");
}

async function switchSingleKeysOff(page) {
  const help = page.getByRole("dialog", { name: "Help" });
  await page.keyboard.press("?");
  await help.getByText("Next metric").waitFor();
  await help.getByLabel("Single-key shortcuts").uncheck();
  await help.getByText("Next metric").waitFor({ state: "detached" });
  await page.keyboard.press("Escape");
  await page.keyboard.press("t");
  assert.equal(await parameter(page, "view"), null);
  await switchOn(page, "Single-key shortcuts");
}

/** The browser asks for reduced motion at first. The choice on the page overrides that. */
async function reduceMotion(page) {
  assert.deepEqual(await motionOf(page, "-"), { hasSteps: false, hasStyles: false });
  await page.emulateMedia({ reducedMotion: "no-preference" });
  await page.locator('html[data-motion="full"]').waitFor({ state: "attached" });
  assert.deepEqual(await motionOf(page, "+"), { hasSteps: true, hasStyles: true });
  await switchOn(page, "Reduce motion");
  assert.deepEqual(await motionOf(page, "-"), { hasSteps: false, hasStyles: false });
  await page.keyboard.press("f");
}

/** Whether the map zooms in several steps after a key, and whether any element has a transition or an animation. */
function motionOf(page, key) {
  return page.evaluate(async (key) => {
    const place = () => {
      const { x, y } = window.mapTexts.find(({ text }) => text === "gallery");
      return `${x} ${y}`;
    };
    const places = new Set([place()]);
    // The page's frames are 60 ms apart. So an animation has the same steps on a busy machine.
    const request = requestAnimationFrame;
    window.requestAnimationFrame = (draw) => request(() => draw(frameMs));
    document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
    let frameMs = performance.now();
    for (let frame = 0; frame < 15 || places.size < 2; frame++) {
      frameMs += 60;
      await new Promise((drawn) => request(drawn));
      places.add(place());
    }
    window.requestAnimationFrame = request;
    const hasStyles = [...document.querySelectorAll("*")]
      .flatMap((element) => [null, "::before", "::after"].map((part) => getComputedStyle(element, part)))
      .some((style) => style.animationName !== "none" || /[1-9]/.test(style.transitionDuration));
    return { hasSteps: places.size > 2, hasStyles };
  }, key);
}

async function raiseContrast(page) {
  await waitForBackground(page, [0xf7, 0xf8, 0xfa]);
  for (const setting of [{ contrast: "more" }, { forcedColors: "active" }]) {
    await page.emulateMedia(setting);
    await waitForBackground(page, [0xff, 0xff, 0xff]);
    await page.emulateMedia({ contrast: "no-preference", forcedColors: "none" });
    await waitForBackground(page, [0xf7, 0xf8, 0xfa]);
  }
  await switchOn(page, "High contrast");
  await page.reload();
  await waitForTexts(page, ["web", "db"]);
  await waitForBackground(page, [0xff, 0xff, 0xff]);
  await checkLooks(page, "contrast");
}

function waitForBackground(page, colour) {
  return page.waitForFunction((colour) => {
    const { data } = document.querySelector(".pane canvas").getContext("2d").getImageData(0, 0, 1, 1);
    return colour.every((value, i) => value === data[i]);
  }, colour);
}

async function switchOn(page, setting) {
  const help = page.getByRole("dialog", { name: "Help" });
  await chooseInMenu(page, "Help");
  await help.getByLabel(setting).check();
  await page.keyboard.press("Escape");
  await help.waitFor({ state: "detached" });
}
