/** Checks that a page is calm. The browser must record the texts of the map: see `map-texts.mjs`. */
import assert from "node:assert/strict";
import { assertReadable, mapTexts, waitForNames } from "./map-texts.mjs";

const CONTROLS_MAX = 15;

/** Each node has a readable name, no text overlaps another or lies below a control, and there are few controls. */
export async function assertCalm(page) {
  await waitForNames(page);
  await assertReadable(page);
  const covered = await page.evaluate(
    (texts) => {
      const canvas = document.querySelector("canvas");
      const { left, top } = canvas.getBoundingClientRect();
      return texts.filter(({ x, y, size }) =>
        [y - size / 2, y + size / 2].some(
          (edge) => document.elementFromPoint(left + x, top + edge) !== canvas,
        ),
      );
    },
    await mapTexts(page),
  );
  assert.deepEqual(covered, [], "covered texts");
  await assertFewControls(page);
}

export async function assertFewControls(page) {
  const controls = await controlsOutsideMap(page);
  assert.ok(controls.length <= CONTROLS_MAX, controls.join(" | "));
}

/** The names of the visible buttons, links and fields outside the pane of the map. */
function controlsOutsideMap(page) {
  return page.$$eval("button, a[href], input, select, textarea, summary, [role=slider]", (controls) =>
    controls
      .filter(
        (control) =>
          !control.closest("main > .pane") && control.checkVisibility({ visibilityProperty: true }),
      )
      .map((control) => (control.ariaLabel ?? control.textContent).replace(/\s+/g, " ").trim()),
  );
}
