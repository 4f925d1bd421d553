/** The files that the page can save. The menu lists them, and `files.ts` creates them. */
import type { Mode } from "../../core/model/url";

export const FORMATS = {
  svg: { subject: "the map", type: "SVG" },
  png: { subject: "the map", type: "PNG" },
  nodes: { subject: "the items", type: "CSV" },
  edges: { subject: "the connections", type: "CSV" },
  view: { subject: "this view", type: "JSON" },
  report: { subject: "everything", type: "JSON" },
} as const;

export type Format = keyof typeof FORMATS;

/** The map gets no updates while the page shows the resources. */
export function isPossible(format: Format, mode: Mode): boolean {
  return FORMATS[format].subject !== "the map" || mode !== "resources";
}

export function titleOf(format: Format): string {
  return `Save ${FORMATS[format].subject} as ${FORMATS[format].type}`;
}
