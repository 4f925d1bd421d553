/**
 * Measures frames per second without a GPU, while the zoom of the map changes in each frame.
 *
 *   node e2e/fps.mjs 1000 5000 10000
 *
 * The arguments are the sizes of demos, in containers. An argument can also be the address of a peer.
 * With `--lines=traffic`, the thickness of edges shows their traffic.
 * With `--hover`, the pointer moves over the map.
 *
 * For each size, the script measures the whole map and a close view. It makes three runs of four seconds without a pause, so the
 * frames include the updates of the map. It prints the median of the runs, the longest frame, and the longest task of the page.
 * Browsers report only tasks of more than 50 ms.
 */
import { openBrowser } from "./browser.mjs";
import { startDemo } from "./demo.mjs";

const RUNS = 3;
const RUN_MS = 4000;
/** After the first map, the page still loads its other parts. */
const LOAD_MS = 1500;
/** A new browser is busy with itself for some time. This is not part of the time until the first map. */
const BROWSER_START_MS = 3000;

/**
 * This function runs in the page. It first zooms in `inwards` times. Then it changes the zoom in each frame for `runMs`
 * milliseconds, and counts the frames.
 */
async function measure({ runMs, inwards, hover }) {
  const canvas = document.querySelector("canvas");
  const { width, height } = canvas.getBoundingClientRect();
  // These events are those of a pinch on a touchpad.
  const zoom = (deltaY) =>
    canvas.dispatchEvent(
      new WheelEvent("wheel", {
        deltaY: deltaY / 7,
        ctrlKey: true,
        clientX: width / 2,
        clientY: height / 2 + 96,
        cancelable: true,
      }),
    );
  const frame = () => new Promise((done) => requestAnimationFrame(done));
  for (let i = 0; i < inwards; i++) zoom(-200);
  await frame();
  const start = performance.now();
  let [frames, worst, before] = [0, 0, start];
  for (let now = start; now - start < runMs;) {
    zoom(Math.floor(frames / 20) % 2 === 0 ? -12 : 12);
    if (hover)
      canvas.dispatchEvent(
        new PointerEvent("pointermove", {
          clientX: (frames * 37) % width,
          clientY: 100 + ((frames * 23) % (height - 100)),
        }),
      );
    now = await frame();
    worst = Math.max(worst, now - before);
    before = now;
    frames += 1;
  }
  for (let i = 0; i < inwards; i++) zoom(200);
  await frame();
  return { fps: (frames * 1000) / runMs, worst };
}

const flags = process.argv.slice(2).filter((arg) => arg.startsWith("--"));
const lines = flags.find((flag) => flag.startsWith("--lines="))?.slice("--lines=".length) ?? "plain";
const hover = flags.includes("--hover");

/** This function runs in the page. It stores the time from the start of the navigation to the end of the first frame with a name. */
function timeFirstMap() {
  window.firstMap = new Promise((done) => {
    const canvas = CanvasRenderingContext2D.prototype;
    const { fillText } = canvas;
    canvas.fillText = function (...text) {
      canvas.fillText = fillText;
      this.fillText(...text);
      setTimeout(() => done(performance.now()));
    };
  });
}

/** This function runs in the page. It stores the duration of the longest task from now on. */
function watchTasks() {
  window.longestTask = 0;
  new PerformanceObserver((tasks) => {
    window.longestTask = Math.max(window.longestTask, ...tasks.getEntries().map(({ duration }) => duration));
  }).observe({ type: "longtask" });
}

for (const map of process.argv.slice(2).filter((arg) => !flags.includes(arg))) {
  const { url, stop } = URL.canParse(map) ? { url: map } : await startDemo(Number(map));
  const { page, close } = await openBrowser();
  await page.addInitScript(timeFirstMap);
  await page.waitForTimeout(BROWSER_START_MS);
  await page.goto(`${url}#/?lines=${lines}`);
  const shown = await page.evaluate(() => window.firstMap);
  const count = Number(await page.locator("nav [aria-current] .count").textContent());
  await page.waitForTimeout(LOAD_MS);
  await page.evaluate(watchTasks);
  const results = [];
  for (const inwards of [0, Math.ceil(Math.log(count / 60) / 0.64)]) {
    const runs = [];
    for (let run = 0; run < RUNS; run++) {
      runs.push(await page.evaluate(measure, { runMs: RUN_MS, inwards, hover }));
    }
    runs.sort((a, b) => a.fps - b.fps);
    results.push(
      `${runs[1].fps.toFixed(0)} fps (worst frame ${Math.max(...runs.map(({ worst }) => worst)).toFixed(0)} ms)`,
    );
  }
  const longest = await page.evaluate(() => window.longestTask || "≤ 50");
  console.log(
    `${count} nodes: shown after ${shown.toFixed(0)} ms; whole ${results[0]}, close ${results[1]}; longest task ${longest} ms`,
  );
  await close();
  await stop?.();
}
