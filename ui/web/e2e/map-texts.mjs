/** Reads the texts that the page draws on its canvas. So tests see the map as a person does. */
import assert from "node:assert/strict";

/** Makes all pages of a browser keep the texts of their last frame in `window.mapTexts`. */
export async function recordTexts(context) {
  await context.addInitScript(() => {
    const canvas = CanvasRenderingContext2D.prototype;
    const { setTransform, fillText } = canvas;
    window.mapTexts = [];
    // Each frame begins with this call.
    canvas.setTransform = function (...matrix) {
      window.mapTexts = [];
      setTransform.apply(this, matrix);
    };
    canvas.fillText = function (text, x, y) {
      const { width } = this.measureText(text);
      const size = Number(/([\d.]+)px/.exec(this.font)[1]);
      const middle = this.getTransform().transformPoint({
        x: this.textAlign === "left" ? x + width / 2 : x,
        y,
      });
      const [isPale, isTitle] = [this.globalAlpha < 1, this.textAlign === "left"];
      window.mapTexts.push({ text, x: middle.x, y: middle.y, width, size, isPale, isTitle });
      fillText.call(this, text, x, y);
    };
  });
}

/** All texts on the map. */
export const mapTexts = (page) => page.evaluate(() => window.mapTexts);

/** Waits until all texts of `shown` are on the map and not pale, and none of `hidden`. Each is a text or a regular expression. */
export async function waitForTexts(page, shown, hidden = []) {
  const isRight = ([shown, hidden]) => {
    const isShown = (wanted) =>
      window.mapTexts.some(({ text, isPale }) => !isPale && (wanted.test?.(text) ?? text === wanted));
    return shown.every(isShown) && !hidden.some(isShown);
  };
  await page.waitForFunction(isRight, [shown, hidden]).catch(async () => {
    const texts = (await mapTexts(page)).filter(({ isPale }) => !isPale).map(({ text }) => text);
    assert.fail(`expected ${shown} without ${hidden}, but the map shows ${texts}`);
  });
}

/** Clicks a text on the map, or the place that is `above` it by some pixels. */
export async function clickText(page, wanted, above = 0) {
  const found = await page.waitForFunction(
    (wanted) => window.mapTexts.find(({ text }) => text === wanted),
    wanted,
  );
  const { x, y } = await found.jsonValue();
  await page.locator("canvas").click({ position: { x, y: y - above } });
}

/** Clicks the shape of the node with this name. */
export const clickNode = (page, name) => clickText(page, name, 22);

/** Checks that no text on the map is too small, or overlaps another one. */
export async function assertReadable(page) {
  const texts = await mapTexts(page);
  assert.notEqual(texts.length, 0);
  const overlap = (a, b) =>
    2 * Math.abs(a.x - b.x) < a.width + b.width && 2 * Math.abs(a.y - b.y) < a.size + b.size;
  const pairs = texts.flatMap((a, i) =>
    texts
      .slice(i + 1)
      .filter((b) => overlap(a, b))
      .map((b) => [a.text, b.text]),
  );
  assert.deepEqual(pairs, [], "overlapping texts");
  assert.deepEqual(
    texts.filter(({ size }) => size < 9),
    [],
  );
}

/** Waits until each shape and card on the map has a name that is inside the canvas, and is not cut to less than 12 characters. */
export async function waitForNames(page) {
  await page.evaluate(() => {
    window.namelessNodes = () => {
      const { clientWidth, clientHeight } = document.querySelector("canvas");
      const texts = window.mapTexts
        .filter(
          ({ x, y, width }) => x > width / 2 && x < clientWidth - width / 2 && y > 0 && y < clientHeight,
        )
        .filter(({ text, isTitle }) => !isTitle && (!text.includes("…") || text.length > 12))
        .map(({ text }) => text.replace(/ ×\d+$/, "").split("…"))
        .sort((a, b) => b.join().length - a.join().length);
      const items = [...document.querySelectorAll('[aria-label="On the map"] li')].map((li) => li.dataset);
      // The members of a stack have one place. A name on the map can lack the project and the number of the replica.
      const names = [...new Map(items.map(({ x, y, label }) => [`${x} ${y}`, label])).values()];
      return (names.length > 0 ? names : ["any node"]).filter((name) => {
        const at = texts.findIndex((parts) => parts.every((part) => name.includes(part)));
        return at < 0 || texts.splice(at, 1).length === 0;
      });
    };
  });
  await page
    .waitForFunction(() => window.namelessNodes().length === 0)
    .catch(async () => assert.fail(`no readable name: ${await page.evaluate(() => window.namelessNodes())}`));
}
