/**
 * Stores the state of the view in the hash of the URL, so that links can be shared and the browser's back button works.
 * Example: `#/containers?system=all&node=hosts~a%3B%3Chost%3E&q=redis`.
 */
import { DEFAULT_GROUPING, type Grouping } from "./grouping";
import { addTable, DEFAULT_TABLE, parseTable, TABLE_PARAMS, type TableView } from "./table-view";

/** A node whose details are open. */
export interface NodeCard {
  topologyId: string;
  id: string;
}

/** An edge whose details are open. `source` is the client. */
export interface EdgeCard {
  topologyId: string;
  source: string;
  target: string;
}

export type Card = NodeCard | EdgeCard;

/** What the thickness of edges shows. */
export type LineMode = "plain" | "connections" | "traffic" | "requests";

export const LINE_MODES: readonly LineMode[] = ["plain", "connections", "traffic", "requests"];

export const HOP_CHOICES = [1, 2, 3];

/** How the page shows the nodes. */
export const MODES = ["map", "table", "resources"] as const;

export type Mode = (typeof MODES)[number];

/** Parameters of the URL that only parts of the page understand which are loaded later. */
const SETTINGS = [
  "boxes", // `all` if the resources view also magnifies the usage outside of containers
  "charts", // the node or site whose charts cover the map
  "inside", // the host or container that fills the resources view
  "logs", // the open logs
  "problem", // the reference of the problem that covers the map, `all`, `sites` or `alerts`
  "range", // the period of charts and sparklines
  "screen", // one of `SCREENS`
  "theme", // the theme of a screen
] as const;

export type Setting = (typeof SETTINGS)[number];

/** Ways to show a view without bars and controls: on a wall screen, or in a frame of another page. */
export const SCREENS = ["kiosk", "embed"] as const;

export type Screen = (typeof SCREENS)[number];

/** The panel that is open below the map, if any. */
export type Panel = "" | "peers" | "changes";

const PANELS: readonly Panel[] = ["peers", "changes"];

export interface View {
  /** Empty until a topology is chosen. */
  topologyId: string;
  mode: Mode;
  /** The chosen options: the value for each group id. Unknown groups are kept, and the peer ignores them. */
  options: Readonly<Record<string, string>>;
  /** Open details. The last one is visible, the others are behind it. */
  cards: readonly Card[];
  /** Number of edges from the selected node up to which other nodes are highlighted. One of {@link HOP_CHOICES}. */
  hops: number;
  /** Id of the node to which the map shows the path from the selected node. Empty for none. */
  pathTo: string;
  query: string;
  /** Whether the map leaves out the nodes that the search does not find. */
  onlyFound: boolean;
  /** Id of the metric that the fill levels of the nodes show. Empty for none. */
  metricId: string;
  lines: LineMode;
  /** By what the nodes are grouped into boxes. */
  grouping: Grouping;
  /** Ids of the stacks whose nodes are shown one by one. */
  unfolded: readonly string[];
  /** The groups that the user has opened, the outermost first: see `core/overview/overview.ts`. Empty for all nodes. */
  inside: readonly string[];
  /** The node or workload whose clients and dependencies are the only nodes on the map: see `focusOf`. Empty for none. */
  focus: string;
  /** The part of the map on the screen: see `map/view/spot.ts`. Empty for the whole map. */
  spot: string;
  /** The past moment that the page shows, in RFC 3339 by the peer's clock. Empty while the page is live. */
  at: string;
  /** The moment with which `at` is compared. It can be earlier or later. Empty for none. */
  compare: string;
  panel: Panel;
  /** The tab of the panel "Changes", and its period: see `features/changes/queries.ts`. Empty for the default. */
  tab: string;
  period: string;
  table: TableView;
  settings: Readonly<Partial<Record<Setting, string>>>;
}

export const EMPTY_VIEW: View = {
  topologyId: "",
  mode: "map",
  options: {},
  cards: [],
  hops: 1,
  pathTo: "",
  query: "",
  onlyFound: false,
  metricId: "",
  lines: "plain",
  grouping: DEFAULT_GROUPING,
  unfolded: [],
  inside: [],
  focus: "",
  spot: "",
  at: "",
  compare: "",
  panel: "",
  tab: "",
  period: "",
  table: DEFAULT_TABLE,
  settings: {},
};

/** Maximum number of open cards. More would make links too long. The oldest card is closed first. */
export const CARDS_MAX = 8;

/** Maximum number of unfolded stacks. The oldest one is folded first. */
export const UNFOLDED_MAX = 32;

/** Maximum length of a search. The rest is cut. */
export const QUERY_CHARS_MAX = 200;

const MODE = "view";
const NODE = "node";
const EDGE = "edge";
const HOPS = "hops";
const PATH = "path";
const QUERY = "q";
const ONLY = "only";
const METRIC = "metric";
const LINE = "lines";
const GROUP = "group";
const UNFOLD = "unfold";
const INSIDE = "in";
const FOCUS = "focus";
const SPOT = "at";
const TIME = "time";
const COMPARE = "compare";
const PANEL = "panel";
const TAB = "tab";
const PERIOD = "period";
const RESERVED: ReadonlySet<string> = new Set([
  MODE,
  NODE,
  EDGE,
  HOPS,
  PATH,
  QUERY,
  ONLY,
  METRIC,
  LINE,
  GROUP,
  UNFOLD,
  INSIDE,
  FOCUS,
  SPOT,
  TIME,
  COMPARE,
  PANEL,
  TAB,
  PERIOD,
  // A token in the hash is no part of the view.
  "login",
  "token",
  ...TABLE_PARAMS,
  ...SETTINGS,
]);

/** Parses a hash. Never fails, because invalid parts are ignored. */
export function parseHash(hash: string): View {
  const [path = "", search = ""] = splitOnce(hash.replace(/^#?\/?/, ""), "?");
  const params = new URLSearchParams(search);
  const options: Record<string, string> = {};
  const cards: Card[] = [];
  for (const [key, value] of params) {
    const card = key === NODE ? parseNodeCard(value) : key === EDGE ? parseEdgeCard(value) : null;
    if (card) cards.push(card);
    if (!RESERVED.has(key)) options[key] = value;
  }
  const at = parseMoment(params.get(TIME));
  return {
    topologyId: decode(path),
    mode: MODES.find((mode) => mode === params.get(MODE)) ?? "map",
    options,
    cards: cards.slice(-CARDS_MAX),
    hops: HOP_CHOICES.find((hops) => hops === Number(params.get(HOPS))) ?? 1,
    pathTo: params.get(PATH) ?? "",
    query: (params.get(QUERY) ?? "").slice(0, QUERY_CHARS_MAX),
    onlyFound: params.get(ONLY) === "found",
    metricId: params.get(METRIC) ?? "",
    lines: LINE_MODES.find((lines) => lines === params.get(LINE)) ?? "plain",
    grouping: params.get(GROUP) ?? DEFAULT_GROUPING,
    unfolded: params.getAll(UNFOLD).slice(-UNFOLDED_MAX),
    inside: params.getAll(INSIDE),
    focus: params.get(FOCUS) ?? "",
    spot: params.get(SPOT) ?? "",
    at,
    compare: at && parseMoment(params.get(COMPARE)),
    panel: PANELS.find((panel) => panel === params.get(PANEL)) ?? "",
    tab: params.get(TAB) ?? "",
    period: params.get(PERIOD) ?? "",
    table: parseTable(params),
    settings: Object.fromEntries([...params].filter(([key]) => SETTINGS.some((name) => name === key))),
  };
}

/** Returns the hash of a view. {@link parseHash} does the opposite. */
export function formatHash(view: View): string {
  const params = new URLSearchParams();
  for (const key of Object.keys(view.options).sort()) params.set(key, view.options[key] ?? "");
  for (const card of view.cards.slice(-CARDS_MAX)) {
    if ("id" in card) params.append(NODE, `${card.topologyId}~${card.id}`);
    else params.append(EDGE, [card.topologyId, card.source, card.target].map(escape).join("~"));
  }
  if (view.hops !== 1) params.set(HOPS, String(view.hops));
  if (view.pathTo !== "") params.set(PATH, view.pathTo);
  if (view.metricId !== "") params.set(METRIC, view.metricId);
  if (view.lines !== "plain") params.set(LINE, view.lines);
  if (view.grouping !== DEFAULT_GROUPING) params.set(GROUP, view.grouping);
  for (const id of view.unfolded) params.append(UNFOLD, id);
  for (const part of view.inside) params.append(INSIDE, part);
  if (view.focus !== "") params.set(FOCUS, view.focus);
  if (view.spot !== "") params.set(SPOT, view.spot);
  if (view.at !== "") params.set(TIME, view.at);
  if (view.compare !== "") params.set(COMPARE, view.compare);
  if (view.query !== "") params.set(QUERY, view.query);
  if (view.onlyFound) params.set(ONLY, "found");
  if (view.panel !== "") params.set(PANEL, view.panel);
  if (view.tab !== "") params.set(TAB, view.tab);
  if (view.period !== "") params.set(PERIOD, view.period);
  if (view.mode !== "map") params.set(MODE, view.mode);
  addTable(params, view.table);
  for (const [name, value] of Object.entries(view.settings)) if (value !== "") params.set(name, value);
  const search = params.toString();
  return `#/${encodeURIComponent(view.topologyId)}${search === "" ? "" : `?${search}`}`;
}

/** Empty for the full page. */
export function screenOf({ settings }: View): Screen | "" {
  return SCREENS.find((screen) => screen === settings.screen) ?? "";
}

/** Views with the same result have the same layout. A spot belongs to one layout. */
export function layoutOf(view: View): string {
  const { topologyId, grouping, onlyFound, query, focus, inside } = view;
  return [topologyId, grouping, onlyFound ? query : "", focus, ...inside].join();
}

/** The moment whose state the page shows: the later one of two compared moments. Empty while the page is live. */
export function momentOf({ at, compare }: View): string {
  return Date.parse(compare) > Date.parse(at) ? compare : at;
}

/** Opens a card on top of the others. If it is already open, it moves to the top. */
export function openCard(view: View, card: Card): View {
  const others = view.cards.filter((open) => !sameCard(open, card));
  return { ...view, cards: [...others, card].slice(-CARDS_MAX) };
}

/** The visible card, if any is open. */
export function topCard(view: View): Card | undefined {
  return view.cards.at(-1);
}

export function sameCard(a: Card | undefined, b: Card | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && cardKey(a) === cardKey(b));
}

/** A unique key of the card. Its parts are separated by NUL, a character that ids never contain. */
export function cardKey(card: Card): string {
  const ids = "id" in card ? [card.id] : [card.source, card.target];
  return [card.topologyId, ...ids].join("\u0000");
}

export function formatCharts({ topologyId, id }: NodeCard): string {
  return `${topologyId}~${id.replace(/[%~,]/g, (char) => `%${char.charCodeAt(0).toString(16)}`)}`;
}

/** Reverses {@link formatCharts}. */
export function parseCharts(text: string): NodeCard | null {
  const [, topologyId, id] = /^([^~,]+)~([^~,]+)$/.exec(text) ?? [];
  return topologyId && id ? { topologyId, id: id.replace(/%(25|7e|2c)/g, decodeURIComponent) } : null;
}

/** A time without a zone is ignored, because it would be another moment in another browser. */
function parseMoment(raw: string | null): string {
  return raw && /^[\d-]{10}T[\d:.]+(Z|[+-][\d:]{5})$/.test(raw) && Date.parse(raw) > 0 ? raw : "";
}

function parseNodeCard(raw: string): NodeCard | null {
  const [topologyId, id] = splitOnce(raw, "~");
  return topologyId && id ? { topologyId, id } : null;
}

function parseEdgeCard(raw: string): EdgeCard | null {
  const [topologyId, source, target, more] = raw.split("~").map(decode);
  return topologyId && source && target && more === undefined ? { topologyId, source, target } : null;
}

/** Escapes `~`, which separates the ids of an edge in the hash, and `%`, which begins an escape sequence. */
function escape(id: string): string {
  return id.replace(/[%~]/g, (char) => (char === "%" ? "%25" : "%7E"));
}

function splitOnce(whole: string, separator: string): [string, string] {
  const at = whole.indexOf(separator);
  return at < 0 ? [whole, ""] : [whole.slice(0, at), whole.slice(at + 1)];
}

function decode(raw: string): string {
  try {
    return decodeURIComponent(raw);
  } catch {
    return "";
  }
}
