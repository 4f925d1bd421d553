import { fireEvent, render, screen, cleanup, waitFor } from "@testing-library/svelte";
import { afterEach, expect, test, vi } from "vitest";
import { notice } from "../src/core/kit/notice.svelte";
import { healthOf, type Health } from "../src/core/model/health";
import { differencesOf } from "../src/features/problem-page/report";
import { parseProblems, parseSilences, type Problem, type Silence } from "../src/core/protocol/problems";
import { problemStrings } from "../src/features/problems/strings";
import { parsePeer, parseProbes } from "../src/core/protocol/protocol";
import Maintenance from "../src/features/settings/Maintenance.svelte";
import ProblemSettings from "../src/features/settings/ProblemSettings.svelte";
import type { Writer } from "../src/features/settings/save";
import { settingStrings } from "../src/features/settings/strings";
import { endOf, hostsToAsk, parametersOf, projectOf } from "../src/features/settings/settings";

const [EARLIER, NOW, LATER] = ["2027-01-04T11:00:00Z", "2027-01-04T12:00:00Z", "2027-01-04T13:00:00Z"];
const NOW_MS = Date.parse(NOW);
const LOST = { id: "c", stale: { state: "gone", since: EARLIER } };
const PROBES = parseProbes([{ id: "a", hostname: "web1" }, { id: "b", hostname: "db1" }, LOST]);

function problem(more: object = {}): Problem {
  const raw = { id: "p", subject: "shop/db", kind: "crashed", severity: "critical", ...more };
  const [parsed] = parseProblems({ problems: [raw] });
  if (!parsed) throw new Error("invalid problem");
  return parsed;
}

function silence(kind: string, from: string): Silence {
  const [parsed] = parseSilences({ silences: [{ kind, subject: "shop", from, reason: "disk" }] });
  if (!parsed) throw new Error("invalid silence");
  return parsed;
}

/** A page of the host `b`. */
function writer(role: string, isHosted = false, probes = PROBES): Writer {
  const state = { probes, peer: parsePeer({ id: "b" }), silences: [], clockOffsetMs: 0 };
  const session = { state, screen: "", isPast: false };
  return { session, account: { isHosted, status: { role } } } as unknown as Writer;
}

/** Responds to all requests, and returns the list of their addresses. */
function respondWith(body: object, status = 200): URL[] {
  const urls: URL[] = [];
  vi.stubGlobal("fetch", (url: string) => {
    urls.push(new URL(url));
    return Promise.resolve(new Response(JSON.stringify(body), { status }));
  });
  return urls;
}

const click = (name: string): Promise<boolean> => fireEvent.click(screen.getByRole("button", { name }));

afterEach(() => {
  cleanup();
  notice.clear();
  vi.unstubAllGlobals();
});

test("all is well only if the page is up to date, and nothing is open or unknown", () => {
  type Knowledge = Parameters<typeof healthOf>[0];
  const well: Knowledge = {
    link: { status: "live" },
    areProblemsCurrent: true,
    problems: [],
    unknowns: [],
    newErrors: [],
    probes: PROBES.slice(0, 2),
  };
  const cases: [Partial<Knowledge>, Health][] = [
    [{}, "well"],
    [{ probes: PROBES }, "well"], // c has left on purpose
    [{ unknowns: ["db1 does not respond"] }, "unknown"],
    [{ newErrors: [{ subject: "shop/api", kind: "log", atMs: NOW_MS, text: "", log: null }] }, "unknown"],
    [{ unknowns: ["No host reports"], probes: [] }, "unknown"],
    [{ problems: [problem()], unknowns: ["db1 does not respond"] }, "problem"],
    [{ problems: [problem({ silence: { subject: "shop/db" } })] }, "problem"],
    [{ areProblemsCurrent: false }, "unsure"],
    [{ link: { status: "lost", retryAtMs: 0 } }, "unsure"],
  ];
  for (const [change, want] of cases) expect(healthOf({ ...well, ...change }, false)).toBe(want);
  expect(healthOf(well, true)).toBe("unsure");
});

test("the banner counts active silences, and mentions planned maintenance", () => {
  const [active, planned] = [silence("maintenance", EARLIER), silence("maintenance", LATER)];
  expect(problemStrings.silenceCount([active], NOW_MS)).toBe("1 silence");
  expect(problemStrings.silenceCount([planned], NOW_MS)).toBe("Maintenance planned");
  expect(problemStrings.silenceCount([active, planned], NOW_MS)).toBe("1 silence, maintenance planned");
});

test("a problem that has ended without a recovery says why", () => {
  const ended = problem({ since: EARLIER, until: NOW, endNote: "anna has dismissed it" });
  expect(problemStrings.when(ended, NOW_MS)).toMatch(/lasted [^.]+\. anna has dismissed it$/);
});

test("only an open problem advises to remove its host", () => {
  const evidence = ["scope has lost contact with db1", "remove it with `scope host rm db1`"];
  const differences = evidence.map((text) => ({ text }));
  expect(differencesOf(problem({ differences }))).toHaveLength(2);
  expect(differencesOf(problem({ differences, until: NOW }))).toMatchObject(differences.slice(0, 1));
});

test("the page advises the operator key only if the mesh has one", () => {
  for (const hasKey of [true, false]) {
    expect(settingStrings.savedOnlyOn(["db1"], hasKey).includes("operator.key")).toBe(hasKey);
    expect(settingStrings.needsRole(hasKey).includes("operator.key")).toBe(hasKey);
  }
});

test.each([
  [["b"], "Saved. It holds on db1.", "done"],
  [
    ["b", "c"],
    "Saved, but only on db1. For all hosts, the mesh needs a secret: see `scope init`.",
    "problem",
  ],
])("maintenance on %j is complete only if all these hosts have taken it", async (hosts, text, kind) => {
  respondWith({ isForAllHosts: false });
  render(Maintenance, { writer: writer("lifecycle"), subject: "shop/db", hosts });
  await click("Maintenance");
  await click("Save");
  await waitFor(() => expect([notice.text, notice.kind]).toEqual([text, kind]));
});

test("a silence has an end only if it has a longest time", () => {
  const setting = { kind: "silence", subject: "shop/db", cause: problem() } as const;
  const want = { kind: "silence", subject: "shop/db", at: NOW, cause: "crashed", severity: "critical" };
  expect(parametersOf({ ...setting, longestMs: null }, NOW_MS)).toEqual(want);
  expect(parametersOf({ ...setting, longestMs: 3_600_000 }, NOW_MS)).toEqual({ ...want, until: LATER });
});

test("maintenance ends now, or at its beginning if it is planned", () => {
  const end = (kind: string, from: string): object =>
    parametersOf(endOf(silence(kind, from), NOW_MS), NOW_MS);
  const want = { kind: "maintenance", subject: "shop", at: NOW, reason: "disk" };
  expect(end("maintenance", EARLIER)).toEqual({ ...want, from: EARLIER, until: NOW });
  expect(end("maintenance", LATER)).toEqual({ ...want, from: LATER, until: LATER });
  expect(end("problem", EARLIER)).toEqual({ kind: "end-silence", subject: "shop", at: NOW });
});

test("a setting goes to the live hosts of its subject, or else to the serving peer", () => {
  const asked = (serving: string, hosts: string[]): string[] =>
    hostsToAsk(PROBES, serving, hosts).map(({ id }) => id);
  expect(asked("b", ["a"])).toEqual(["a"]);
  expect(asked("b", ["a", "b", "c"])).toEqual(["b", "a"]);
  expect(asked("b", ["c"])).toEqual(["b"]);
  expect(asked("laptop", [])).toEqual(["a"]);
});

test("the project of a workload is the beginning of its subject", () => {
  const subjects = ["shop/db", "shop@1a2b3c4d/db", "db1/cron", ""];
  expect(subjects.map((subject) => projectOf(subject, "db1"))).toEqual(["shop", "shop", "", ""]);
});

test("a silence lasts until the recovery by default, and the page says if it holds on one host only", async () => {
  const urls = respondWith({ isForAllHosts: false });
  render(ProblemSettings, { writer: writer("lifecycle"), problem: problem() });
  await click("Silence");
  await click("Silence");
  await waitFor(() => expect(notice.text).toContain("only on db1"));
  expect(urls.map(({ pathname }) => pathname)).toEqual(["/api/hosts/b/settings"]);
  expect(urls[0]?.searchParams.has("until")).toBe(false);
});

test("maintenance begins now by default, and its form stays open after an error", async () => {
  const urls = respondWith({ error: "check the clocks" }, 400);
  render(Maintenance, { writer: writer("lifecycle"), subject: "shop/db", project: "shop", hosts: ["a"] });
  await click("Maintenance");
  await click("Save");
  await waitFor(() => expect(notice.text).toBe("Check the clocks."));
  const time = (name: string): number => Date.parse(urls[0]?.searchParams.get(name) ?? "");
  expect(time("at") - time("from")).toBeLessThan(2000);
  expect(time("until") - time("from")).toBe(2 * 3_600_000);
  expect(screen.queryByRole("form")).not.toBeNull();
});

test("an invitation with the role lifecycle removes a lost host after a confirmation, also the last one", async () => {
  const urls = respondWith({ isForAllHosts: true });
  const lost = problem({ kind: "host-lost", parties: [{ name: "front", host: "c" }] });
  render(ProblemSettings, { writer: writer("view", true), problem: lost });
  expect(screen.queryByRole("button")).toBeNull();

  render(ProblemSettings, { writer: writer("lifecycle", true, parseProbes([LOST])), problem: lost });
  await click("Remove host front");
  expect(urls).toEqual([]);
  await click("Remove host");
  await waitFor(() => expect(notice.text).toBe("Saved."));
  expect(urls[0]?.search).toMatch(/^\?kind=remove-host&subject=c&at=/);
});
