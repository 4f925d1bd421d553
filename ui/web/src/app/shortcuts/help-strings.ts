/** The texts of the help. The page loads them when it opens the help. */
import { formatBytes, formatNumber } from "../../core/format";
import { WEIGHT_STEPS } from "../../map/appearance/edge-style";

const BYTE_STEPS = WEIGHT_STEPS.traffic.map((bytes) => formatBytes(bytes));

export const helpStrings = {
  helpTitle: "Help",
  helpKeys: "Keyboard shortcuts",
  helpSearch: "Search",
  helpMap: "Symbols on the map",
  helpLines: "Lines",
  helpLinesNote:
    "Point at a line to see its traffic, or click it for details. In an item's details, the button before a name opens the same details. " +
    "An open arrow means that only one end reports the connection. " +
    "A pale line has had no connection for at least 12 seconds. It disappears after 45 seconds, or later if its client returns regularly.",
  lineSteps: {
    connections: WEIGHT_STEPS.connections.map(formatNumber),
    traffic: BYTE_STEPS,
    requests: WEIGHT_STEPS.requests.map(formatNumber),
  },
  lineLegend: {
    connections: "open connections, if Lines is set to Connections",
    traffic: "per second in both directions, if Lines is set to Traffic",
    requests: "requests per second, if Lines is set to Requests",
  },
  helpSettings: "Settings of this browser",
  settings: {
    dark: "Dark theme",
    contrast: "High contrast",
    motion: "Reduce motion",
    keys: "Single-key shortcuts",
  },
  /** Keys that are no commands. */
  keys: [["tab", "Go to the next item; enter opens it"]],
  terminalKeys: [["ctrl+f6", "Leave a terminal"]],
  searches: [
    ["redis", "text in names, images, hosts, commands and labels"],
    ['"web"', "the same as a whole word, so not web-2"],
    ["image:nginx", "text in one field; others are host, project, label, …"],
    ["talks-to:redis", "items with a connection to redis"],
    ["port:443", "items that listen on this port"],
    ["cpu > 50%", "compare a number: >, >=, < or <="],
    ["new:10m", "created in the last 10 minutes"],
    ["is:trouble", "restarting, unhealthy or out of memory"],
    ["web or api", "at least one of them; without “or”: both"],
    ["-proxy", "items without this text"],
  ],
  shapes: [
    ["hexagon", "container"],
    ["heptagon", "pod"],
    ["octagon", "workload"],
    ["pentagon", "Kubernetes Service"],
    ["square", "process"],
    ["circle", "host"],
    ["cloud", "outside the cluster"],
  ],
  shapeNote:
    "A stack represents several items. Pale and dashed: stopped. Two bars: paused. Hatched with a clock: no current data; the label shows the age. " +
    "Red with “!”: in trouble. Amber with “!”: a warning. +3: three more neighbours, which are pale. 37 →: 37 clients, and → 9: nine servers; point at the item to see their lines. " +
    "A card is a folded group: a click opens it, like a click on the title of a box. A double click on an item shows only its clients and dependencies. A dot: appeared in the last minute. You can drag items; tidying up places them again. " +
    "Green plus: new. Amber wave: changed. Red minus: gone. A dashed red line: its connections fail. " +
    "Arrows point from client to server.",
} as const;
