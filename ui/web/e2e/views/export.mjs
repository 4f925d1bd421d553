/** The menu "Share" saves the real map in each format. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { chooseInMenu } from "../bars.mjs";
import { waitForTexts } from "../map-texts.mjs";
import { checkLooks, onRealPage, PAGE_URL, PICTURES } from "../real-page.mjs";

const NAMES = ["web", "db", "proxy", "cruncher"];

await onRealPage(async (page) => {
  await waitForTexts(page, NAMES);
  await openShare(page);
  await checkLooks(page, "share");
  await page.keyboard.press("Escape");

  await checkPictures(page);
  await checkTables(page);
  await checkFailure(page);
  await checkFilter(page);
});

async function openShare(page) {
  await chooseInMenu(page, "Share");
  await page.getByRole("heading", { name: "Save as a file" }).waitFor();
}

/** Clicks "Save WHAT", and returns the content of the file. */
async function save(page, what, name) {
  await openShare(page);
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: `Save ${what}` }).click(),
  ]);
  assert.match(file.suggestedFilename(), name);
  if (what.startsWith("the map"))
    await file.saveAs(join(PICTURES, `views-saved.${what.slice(-3).toLowerCase()}`));
  return readFile(await file.path());
}

async function saveSvg(page) {
  const text = String(await save(page, "the map as SVG", /^scope-containers-[\d-]{17}\.svg$/));
  const texts = await page.evaluate((text) => {
    const svg = new DOMParser().parseFromString(text, "image/svg+xml");
    return svg.querySelector("parsererror")
      ? []
      : [...svg.querySelectorAll("text")].map((one) => one.textContent);
  }, text);
  return { text, texts };
}

/** The pictures have the whole map, also if the window shows only a part. The SVG looks like the PNG. */
async function checkPictures(page) {
  for (let i = 0; i < 5; i++) await page.getByRole("button", { name: "Zoom in" }).click();
  const { text, texts } = await saveSvg(page);
  for (const name of [...NAMES, "gallery", ":5432"])
    assert.ok(texts.includes(name), `${name} is not in ${texts}`);
  const png = await save(page, "the map as PNG", /\.png$/);
  const urls = [
    `data:image/png;base64,${png.toString("base64")}`,
    `data:image/svg+xml,${encodeURIComponent(text)}`,
  ];
  const { widths, inked, different } = await page.evaluate(compareImages, urls);
  assert.equal(widths[0], 2 * widths[1]);
  assert.ok(inked > 2000, `the PNG has only ${inked} pixels of ink`);
  assert.ok(different < inked / 5, `${different} of ${inked} pixels differ`);
}

/**
 * Runs in the browser. Sums up how much the first image differs from its background, and from the second image. It compares small
 * squares, because the browser draws the letters of both images a little differently.
 */
async function compareImages(urls) {
  const images = urls.map((src) => Object.assign(new Image(), { src }));
  await Promise.all(images.map((image) => image.decode()));
  const { width, height } = images[1];
  const [first, second] = images.map((image) => {
    const ctx = new OffscreenCanvas(width, height).getContext("2d");
    ctx.drawImage(image, 0, 0, width, height);
    const { data } = ctx.getImageData(0, 0, width, height);
    const squares = new Float64Array(width * height);
    for (let i = 0; i < width * height; i++)
      squares[((i / width) >> 4) * width + ((i % width) >> 4)] += Math.abs(data[4 * i] - data[0]) / 255;
    return squares;
  });
  return {
    widths: images.map((image) => image.width),
    inked: first.reduce((sum, ink) => sum + ink),
    different: first.reduce((sum, ink, i) => sum + Math.abs(ink - second[i]), 0),
  };
}

async function checkTables(page) {
  const nodes = String(await save(page, "the items as CSV", /\.csv$/));
  assert.match(nodes, /^\uFEFFName,CPU \(%\),Memory \(B\),/);
  assert.match(nodes, /^cruncher,[\d.e-]+,\d+,.*beta/m);
  const edges = String(await save(page, "the connections as CSV", /-edges-.*\.csv$/));
  assert.match(edges, /^web,alpha,db,alpha,5432,1,[1-9]/m);

  const view = JSON.parse(await save(page, "this view as JSON", /\.json$/));
  const idOf = (name) => view.nodes.find(({ label }) => label === name).id;
  const edge = view.edges.find(({ source, target }) => source === idOf("web") && target === idOf("db"));
  assert.deepEqual(edge.ports, [5432]);
  const report = JSON.parse(await save(page, "everything as JSON", /^scope-report-.*\.json$/));
  assert.match(JSON.stringify(report), /"cruncher"/);
}

async function checkFailure(page) {
  await page.route("**/api/report", (route) => route.abort());
  await openShare(page);
  await page.getByRole("button", { name: "Save everything as JSON" }).click();
  await page.getByText("The file was not saved. The host does not respond.").waitFor();
}

async function checkFilter(page) {
  await page.emulateMedia({ colorScheme: "dark" });
  await page.goto(`${PAGE_URL}#/containers?q=cruncher&only=found&metric=docker_memory_usage`);
  await waitForTexts(page, ["cruncher", /^[KM]B$/], ["web"]);
  const { text, texts } = await saveSvg(page);
  assert.ok(texts.includes("cruncher") && !texts.includes("web"), String(texts));
  assert.match(texts.at(-1), /^Containers · only cruncher · filled by Memory · /);
  assert.match(text, /<clipPath/, "the fill level");
  assert.match(text, /<rect x="0" y="0" [^>]*fill="#0d1119"/, "the dark background");
}
