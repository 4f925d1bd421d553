import { expect, test } from "vitest";
import { fit, toScreen } from "../src/map/scene/camera";
import { fitBeside } from "../src/map/view/cards";

const viewport = { width: 1440, height: 740, covered: 0 };
const bounds = { left: 0, top: 0, right: 2000, bottom: 1000 };
const list = { left: 16, top: 316, right: 300, bottom: 686 };
const legend = { left: 1078, top: 610, right: 1378, bottom: 688 };

test("the whole map lies beside a high card and above a flat one", () => {
  const camera = fitBeside(bounds, viewport, [list, legend]);
  const from = toScreen(camera, viewport, { x: 0, y: 0 });
  const to = toScreen(camera, viewport, { x: 2000, y: 1000 });
  expect(from.x).toBeGreaterThan(list.right);
  expect(from.y).toBeGreaterThan(0);
  expect(to.x).toBeLessThan(viewport.width);
  expect(to.y).toBeLessThan(legend.top);
});

test("cards that miss the map, or leave too little room, do not move it", () => {
  const narrow = { ...bounds, right: 500 };
  expect(fitBeside(narrow, viewport, [list, legend])).toEqual(fit(narrow, viewport));
  expect(fitBeside(bounds, viewport, [{ ...list, right: 1200 }])).toEqual(fit(bounds, viewport));
});
