/**
 * The order of the folders in `src`, and the ESLint rule that allows imports only downwards in this order. So folders
 * cannot form a cycle. Cycles between the files of one folder are checked by `.dependency-cruiser.js`, which cannot do
 * this job too, because it does not see `import type` in Svelte components.
 */
import path from "node:path";

/**
 * From the top to the bottom. If a feature needs one that is listed above it, change the order. If no order works, move
 * the shared code down.
 */
const ORDER = [
  "main",

  "app/App",
  "app/app",
  "app/bars",
  "app/shortcuts",

  "features/chart-page",
  "features/problem-page",
  "features/panels",
  "features/search",
  "features/share",
  "features/resources",
  "features/screens",
  "features/sites",
  "features/alerts",
  "features/settings",
  "features/charts",
  "features/history",
  "features/changes",
  "features/problems",
  "features/table",
  "features/unwatched",
  "features/commands",
  "features/control",
  "features/account",

  "map/pane",
  "map/metrics",
  "map/view",
  "map/paint",
  "map/scene",
  "map/layout",
  "map/appearance",
  "map/logos",

  "core/links",
  "core/kit",
  "core/session",
  "core/overview",
  "core/net",
  "core/view-strings",
  "core/strings",
  "core/model",
  "core/protocol",
  "core/browser",
  "core/times",
  "core/format",
  "core/steps",
];

const SOURCES = path.join(import.meta.dirname, "src");

/** The entry of `ORDER` for a file: the first two parts of its path in `src`, without an extension. */
function entryOf(file) {
  const parts = path.relative(SOURCES, file).split(path.sep);
  return parts.slice(0, 2).join("/").replace(/\..*/, "");
}

export const importOrder = {
  meta: {
    type: "problem",
    messages: {
      unlisted: "Add {{ own }} to the list in import-order.js.",
      upwards:
        "{{ own }} may import only what is listed below it in import-order.js, and {{ other }} is not.",
    },
  },
  create(context) {
    const own = entryOf(context.filename);
    if (!ORDER.includes(own)) {
      return { Program: (node) => context.report({ node, messageId: "unlisted", data: { own } }) };
    }

    function check({ source }) {
      const isRelative = typeof source?.value === "string" && source.value.startsWith(".");
      if (!isRelative) return;
      const other = entryOf(path.resolve(path.dirname(context.filename), source.value));
      if (ORDER.indexOf(other) < ORDER.indexOf(own)) {
        context.report({ node: source, messageId: "upwards", data: { own, other } });
      }
    }
    return {
      ImportDeclaration: check,
      ImportExpression: check,
      ExportAllDeclaration: check,
      ExportNamedDeclaration: check,
      TSImportType: check,
    };
  },
};
