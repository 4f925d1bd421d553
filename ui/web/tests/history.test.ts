import { expect, test, vi } from "vitest";
import { barsOf, frameAround, frameShowing, spanOf, ticksOf, timeAt } from "../src/features/history/axis";
import { parseCharts } from "../src/features/charts/stored-metrics";
import { compare } from "../src/features/history/compare";
import { MomentReader } from "../src/features/history/moment";
import type { Moment } from "../src/core/model/past";
import { parseOverview } from "../src/features/history/overview";
import { ABSENT_MIN, Reservations } from "../src/features/history/reservations";
import {
  DAY_MS,
  formatMoment,
  formatTimeAgo,
  HOUR_MS,
  MINUTE_MS,
  parseTypedTime,
  rfc3339,
} from "../src/core/times";
import { LayoutService, type LayoutRequest } from "../src/map/layout/messages";
import { statusOf } from "../src/core/model/status";
import { parseNode } from "../src/core/protocol/protocol";
import type { Steps } from "../src/core/steps";
import { formatHash, momentOf, parseHash } from "../src/core/model/url";
import { sparkline } from "../src/features/charts/sparkline";

/** A time on the browser's clock in December 2026. */
const local = (day: number, hours: number, minutes = 0, seconds = 0): number =>
  new Date(2026, 11, day, hours, minutes, seconds).getTime();
const NOW = local(26, 14, 15, 30);

function run<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

test("a moment has its date unless it is today, and an age in words", () => {
  const cases: [number, string][] = [
    [NOW + 2000, "14:15:32, just now"],
    [NOW - 45_000, "14:14:45, 45 seconds ago"],
    [local(26, 14, 3, 20), "14:03:20, 12 minutes ago"],
    [local(26, 13), "13:00:00, 1 hour ago"],
    [local(25, 23, 59, 59), "Dec 25, 23:59:59, 14 hours ago"],
    [new Date(2025, 11, 26, 9).getTime(), "Dec 26, 2025, 09:00:00, 365 days ago"],
  ];
  for (const [atMs, want] of cases)
    expect(`${formatMoment(atMs, NOW)}, ${formatTimeAgo(atMs, NOW)}`).toBe(want);
});

test("a typed time is an age, a time of day or a date", () => {
  const cases: [string, number | null][] = [
    ["10m", NOW - 10 * MINUTE_MS],
    [" 1.5 Hours ago ", NOW - 90 * MINUTE_MS],
    ["-2d", NOW - 2 * DAY_MS],
    ["9:05", local(26, 9, 5)],
    ["14:15:31", local(25, 14, 15, 31)],
    ["2026-12-24", local(24, 0)],
    ["2026-12-24 14:03:20", local(24, 14, 3, 20)],
    ["2026-12-24T14:03:20+02:00", Date.UTC(2026, 11, 24, 12, 3, 20)],
    ...["", "10", "3 months", "25:00", "web 1", "2026-13-01", "99999999999d"].map((typed): [string, null] => [
      typed,
      null,
    ]),
  ];
  for (const [typed, want] of cases) expect(parseTypedTime(typed, NOW), typed).toBe(want);
});

test("a typed time of day is the last such time, also when the clocks change", () => {
  vi.stubEnv("TZ", "Europe/Berlin");
  const read = (now: string): string => rfc3339(parseTypedTime("02:30", Date.parse(now)) ?? 0).slice(0, 16);
  const times = ["2026-10-25T01:40Z", "2026-10-25T01:10Z", "2026-03-29T00:45Z"].map(read);
  vi.unstubAllEnvs();
  expect(times).toEqual(["2026-10-25T01:30", "2026-10-25T00:30", "2026-03-28T01:30"]);
});

test("the address keeps two moments, and ignores times that depend on the time zone", () => {
  const view = parseHash("#/hosts?time=2026-12-26T14:00:00.250Z&compare=2026-12-26T15:30:00%2B02:00");
  expect(parseHash(formatHash(view))).toEqual(view);
  expect([view.compare, view.options]).toEqual(["2026-12-26T15:30:00+02:00", {}]);
  expect(momentOf(view)).toBe("2026-12-26T14:00:00.250Z");
  expect(momentOf({ ...view, at: view.compare, compare: view.at })).toBe("2026-12-26T14:00:00.250Z");
  for (const time of ["2026-12-26T14:00:00", "10m", "2026-13-26T14:00:00Z", ""])
    expect(parseHash(`#/hosts?time=${time}&compare=2026-12-26T14:00:00Z`), time).toMatchObject({
      at: "",
      compare: "",
    });
});

test("the strip shows only times with data, and follows markers that leave it", () => {
  const reach = { fromMs: NOW - 2 * DAY_MS, toMs: NOW };
  const hour = { rangeMs: HOUR_MS, endMs: Infinity };
  const hoursAgo = (frame: typeof hour): number[] =>
    Object.values(spanOf(frame, reach)).map((atMs: number) => (NOW - atMs) / HOUR_MS);
  const showing = (...hours: number[]): number[] =>
    hoursAgo(
      frameShowing(
        hour,
        hours.map((one) => NOW - one * HOUR_MS),
        reach,
      ),
    );
  expect(showing(0.95)).toEqual([1, 0]);
  expect(showing(10)).toEqual([10.5, 9.5]);
  expect(showing(10, 14)).toEqual([15, 9]);
  expect(showing(1, 3)).toEqual([6, 0]);
  expect(showing(100)).toEqual([48, 47]);
  expect(hoursAgo(frameAround(Infinity, [NOW - HOUR_MS], reach))).toEqual([48, 0]);
  expect(spanOf(hour, { fromMs: NOW, toMs: NOW })).toEqual({ fromMs: NOW - MINUTE_MS, toMs: NOW });
  expect([-1, 0.33333, 2].map((share) => timeAt(share, { fromMs: 500, toMs: 60_500 }))).toEqual([
    500, 20_000, 60_500,
  ]);
});

test("labels are round times, and midnight has its day", () => {
  const labels = (fromMs: number, countMax: number): string =>
    ticksOf({ fromMs, toMs: NOW }, countMax)
      .map(({ label }) => label)
      .join(" ");
  expect(labels(NOW - HOUR_MS, 4)).toBe("13:30 13:45 14:00 14:15");
  expect(labels(NOW - DAY_MS, 4)).toBe("18:00 Dec 26 06:00 12:00");
  expect(labels(NOW - 3 * DAY_MS, 4)).toBe("Dec 24 Dec 25 Dec 26");
});

test("bars are scaled by the changes that the strip shows", () => {
  const activity = { from: rfc3339(NOW), stepSeconds: 60, changes: [900, 1, 0, 100] };
  const overview = parseOverview({ from: null, now: rfc3339(NOW), activity, gaps: [{ from: "x" }] });
  if (!overview) throw new Error("no overview");
  expect([overview.reach, overview.gaps]).toEqual([{ fromMs: NOW, toMs: NOW }, []]);
  const bars = barsOf(overview.activity, { fromMs: NOW + MINUTE_MS, toMs: NOW + HOUR_MS });
  expect(bars.map(({ fromMs, height }) => [(fromMs - NOW) / MINUTE_MS, height])).toEqual([
    [1, 0.1],
    [3, 1],
  ]);
});

test("the line of a chart is interrupted where samples are missing", () => {
  const lines = (seconds: number[], lengthSeconds: number): number => {
    const samples = seconds.map((second) => ({ date: rfc3339(NOW + 1000 * second), value: 1 }));
    const response = {
      from: rfc3339(NOW),
      to: rfc3339(NOW + 1000 * lengthSeconds),
      metrics: [{ id: "cpu", samples }],
    };
    const chart = parseCharts(response).chartOf("cpu");
    return (sparkline(chart.samples, 100, 20, chart.period)?.line ?? "").split("M").length - 1;
  };
  expect(lines([0, 15, 31, 60], 3600)).toBe(1);
  expect(lines([0, 15, 30, 120, 135], 3600)).toBe(2);
  expect(lines([0, 3000], 3600)).toBe(2);
  expect(lines([0, 60, 120, 180, 240, 900], 3600)).toBe(2);
  expect(lines([0, 173, 346], 86_400)).toBe(1);
});

interface Properties {
  host?: string;
  to?: string[];
  rows?: Record<string, string>;
  uptime?: number;
  stale?: object;
  cpu?: number;
}

/** A container as the peer sends it. Its name is its id up to a `#`. */
function container(
  id: string,
  { host = "a", to = [], rows = {}, uptime, stale, cpu = 0 }: Properties = {},
): object {
  const age = uptime === undefined ? {} : { uptime: String(uptime) };
  const parents = [{ id: `${host};<host>`, label: host, topologyId: "hosts" }];
  return {
    id,
    label: id.split("#")[0],
    adjacency: to,
    values: { docker_container_id: id, ...rows, ...age },
    parents,
    stale,
    metrics: [{ id: "cpu", value: cpu }],
  };
}

function moment(second: number, nodes: object[], unknown: string[] = []): Moment {
  const read = run(
    new MomentReader().apply({
      timestamp: rfc3339(NOW + 1000 * second),
      reset: true,
      rows: { uptime: { dataType: "duration" } },
      nodes: nodes.map((node, key) => ({ ...node, key })),
      unknownHosts: unknown.map((name) => ({ id: name, name })),
    }),
  );
  if (!read) throw new Error("no moment");
  return read;
}

function differences(before: object[], after: object[], unknownBefore: string[] = []): string[] {
  const comparison = run(compare(moment(0, before, unknownBefore), moment(600, after)));
  return comparison.differences.map(({ mark, label, notes }) => [`${mark} ${label}`, ...notes].join("; "));
}

test("a comparison finds what is new, gone or changed, but ignores ages and metrics", () => {
  const image = (tag: string) => ({ rows: { docker_image_name: "api", docker_image_tag: tag } });
  const [oldTask, newTask] = ["a", "b"].map((letter) => container(`api.1.${letter.repeat(25)}`)) as [
    object,
    object,
  ];
  const cases: [object[], object[], string[]][] = [
    [
      [container("db", { uptime: 5, cpu: 1, rows: { threads: "3" } })],
      [container("db", { uptime: 605, cpu: 9, rows: { threads: "4" } })],
      [],
    ],
    [[container("db", { uptime: 5 })], [container("db", { uptime: 30 })], ["changed db; Restarted"]],
    [
      [container("db", { uptime: 5 })],
      [container("db", { uptime: 9, stale: { state: "gone" } })],
      ["changed db; Fell silent"],
    ],
    [[container("db", { stale: { state: "suspect" } })], [container("db", { stale: { state: "gone" } })], []],
    [
      [container("db")],
      [container("db", { rows: { health: "unhealthy" } })],
      ["changed db; health: none → unhealthy"],
    ],
    [
      [container("api#1", image("1"))],
      [container("api#2", image("2"))],
      ["changed api; Replaced; Image: api:1 → api:2"],
    ],
    [[oldTask], [newTask], [`changed api.1.${"b".repeat(25)}; Replaced`]],
    [[container("api#1")], [container("api#2", { host: "b" })], ["new api", "gone api"]],
    [
      [container("web", { to: ["db"] }), container("db")],
      [container("web"), container("db", { to: ["web"] })],
      ["new db → web", "gone web → db"],
    ],
  ];
  for (const [before, after, want] of cases) expect(differences(before, after)).toEqual(want);
});

test("the map of a comparison has the nodes and edges of both moments, and a replaced node once", () => {
  const before = moment(0, [
    container("web", { to: ["api#1", "cron"] }),
    container("api#1"),
    container("cron", { to: ["api#1"] }),
  ]);
  const after = moment(600, [container("web", { to: ["api#2"] }), container("api#2")]);
  const { nodes, marks } = run(compare(before, after));
  expect([...nodes.values()].map(({ id, adjacency }) => [id, ...adjacency])).toEqual([
    ["web", "api#2", "cron"],
    ["api#2"],
    ["cron", "api#2"],
  ]);
  expect(Object.fromEntries(marks.nodes)).toEqual({ "api#2": "changed", cron: "gone" });
  expect(Object.fromEntries(marks.edges)).toEqual({ "web\u0000cron": "gone", "cron\u0000api#2": "gone" });
});

test("an unknown host is neither new nor silent, and its containers are not compared", () => {
  const unknown = { id: "b;<host>", label: "b", stale: { state: "unknown" } };
  const after = [
    container("web", { to: ["db"] }),
    container("db", { host: "b" }),
    { id: "b;<host>", label: "b" },
  ];
  expect(differences([container("web"), unknown], after, ["b"])).toEqual([]);
  expect(differences([container("web")], after)).toEqual(["new b", "new db", "new web → db"]);
  const node = parseNode(unknown);
  expect(node && statusOf(node, NOW)).toMatchObject({ stale: "unknown", age: "", minor: "unknown" });
});

/** Lays out maps like the page. Each map is a list of ids, and the name of a node is its first letter. */
function traveller(): (ids: string[], isPast?: boolean) => Record<string, string> {
  const [service, reservations] = [new LayoutService(), new Reservations()];
  let last: LayoutRequest | null = null;
  return (ids, isPast = true) => {
    const nodes = ids.map((id) => ({ id, sort: id, name: id.charAt(0), box: "", width: 80 }));
    const request = { layout: "containers", nodes, edges: new Uint32Array(), tidy: false, aspect: 1.6 };
    last = isPast ? reservations.complete(request, last) : request;
    const { xy } = service.handle(last);
    return Object.fromEntries(ids.map((id, i) => [id, xy.slice(2 * i, 2 * i + 2).join()]));
  };
}

test("each node has one place at all moments, also after an empty moment and a visit of the live map", () => {
  const show = traveller();
  const places = show(["a", "b", "c"], false);
  const visits: [string[], boolean][] = [
    [["a", "d"], true],
    [[], true],
    [["e", "c"], true],
    [["a", "b", "c"], false],
    [["a", "f"], true],
    [["a", "b", "c", "d", "e", "f"], true],
  ];
  for (const [ids, isPast] of visits)
    for (const [id, place] of Object.entries(show(ids, isPast)))
      expect(place, `${id} in ${ids.join()}`).toBe((places[id] ??= place));
});

test("a replaced node and its successor share one place", () => {
  const show = traveller();
  const { a2 } = show(["a2", "b"], false);
  expect([show(["a1", "b"])["a1"], show(["a2", "b"])["a2"]]).toEqual([a2, a2]);
});

test("only the nodes that have left last keep their places", () => {
  const reservations = new Reservations();
  let ids: string[] = [];
  for (let i = 0; i <= 2 * ABSENT_MIN; i++) {
    const nodes = [{ id: `${i}`, sort: "", name: `${i}`, box: "", width: 80 }];
    const request = { layout: "processes", nodes, edges: new Uint32Array(), tidy: false, aspect: 1 };
    ids = reservations.complete(request, null).nodes.map(({ id }) => id);
  }
  expect([ids.length, ids.at(-1)]).toEqual([ABSENT_MIN + 1, `${ABSENT_MIN}`]);
});
