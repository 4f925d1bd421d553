import { appendFile } from "node:fs/promises";
import { svelte } from "@sveltejs/vite-plugin-svelte";
import { svelteTesting } from "@testing-library/svelte/vite";
import type { Plugin } from "vite";
import { defineConfig } from "vitest/config";

/** The server uses ETags, so file names need no hashes. Without hashes, a new build changes only files with new content. */
const names = {
  entryFileNames: "assets/[name].js",
  chunkFileNames: "assets/[name].js",
  assetFileNames: "assets/[name][extname]",
};

/** The peer that serves `/api` during development, for example `scope launch --demo 50`. */
const peer = "http://127.0.0.1:4040";

/** Code of a dependency, the code that takes its place, and how often the old code occurs. */
type Replacement = [from: string, to: string, count: number];

/** Code of xterm.js that writes inline styles, and code that does the same without them. */
const XTERM_STYLES: readonly Replacement[] = [
  // See features/control/terminal/style-element.ts.
  ['createElement("style")', 'createElement("terminal-style")', 3],
  ['t.setAttribute("style",`${t.getAttribute("style")||""}${e};`)', "t.style.cssText+=`${e};`", 1],
];

/**
 * Replaces the code in `XTERM_STYLES`, because the content security policy forbids inline styles. The build fails if a
 * new version of xterm.js has other code.
 */
const xtermStyles: Plugin = {
  name: "xterm-styles",
  apply: "build",
  transform(code, id) {
    if (!id.endsWith("/xterm.mjs")) return undefined;
    return replaceAll(code, XTERM_STYLES);
  },
};

/** Throws if some old code does not occur as often as expected. */
function replaceAll(code: string, replacements: readonly Replacement[]): string {
  return replacements.reduce((changed, [from, to, count]) => {
    const parts = changed.split(from);
    if (parts.length !== count + 1)
      throw new Error(`expected ${from} ${count} times, found ${parts.length - 1}`);
    return parts.join(to);
  }, code);
}

/** Adds the logos that have a licence of their own to `licenses.txt`. Vite lists only the licence of their package. */
const logoNotices: Plugin = {
  name: "logo-notices",
  apply: "build",
  async writeBundle({ dir }, bundle) {
    const used = Object.values(bundle)
      .flatMap((file) => (file.type === "chunk" ? Object.entries(file.modules) : []))
      .find(([id]) => id.endsWith("/simple-icons/index.mjs"))?.[1].renderedExports;
    const notices = Object.entries(await import("simple-icons")).flatMap(
      ([name, { title, source, license }]) =>
        license && used?.includes(name)
          ? [`- ${title}, from ${source}: https://spdx.org/licenses/${license.type}\n`]
          : [],
    );
    const heading = "## Logos with their own licence\n\nAll logos are trademarks of their owners.";
    await appendFile(`${dir}/licenses.txt`, `\n${heading}\n\n${notices.join("")}`);
  },
};

export default defineConfig({
  // A relative base, so that the page works below any path.
  base: "./",
  plugins: [svelte(), svelteTesting(), xtermStyles, logoNotices],
  build: {
    target: "es2022",
    sourcemap: false,
    // The licences of the bundled libraries demand their notices, and the minifier removes them from the scripts.
    license: { fileName: "licenses.txt" },
    // By default, small files become `data:` URLs. The content security policy allows these only for images.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    // All code of the first map is in one file, which compresses better than several.
    rolldownOptions: {
      output: { ...names, codeSplitting: { groups: [{ name: "index", tags: ["$initial"] }] } },
    },
  },
  worker: { format: "es", rolldownOptions: { output: names } },
  server: { proxy: { "/api": { target: peer, ws: true } } },
  // No test measures time. The limit is long because the machine may be busy.
  test: {
    environment: "happy-dom",
    include: ["tests/**/*.test.ts"],
    maxWorkers: "100%",
    testTimeout: 60_000,
    css: { include: [/app\.css/] },
  },
});
