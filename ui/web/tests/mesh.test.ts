import { expect, test } from "vitest";
import { clockOffset } from "../src/core/protocol/clock";
import { parseMesh, shortId, versionOf } from "../src/core/protocol/mesh";
import { NO_PEERS, parsePeerCounts } from "../src/core/protocol/peer-counts";
import { INITIAL, reduce } from "../src/core/model/state";
import { parsePeer } from "../src/core/protocol/protocol";

const NOW = Date.parse("2026-11-22T09:30:00Z");

test("peers are parsed with the time of the last contact and their link", () => {
  const mesh = parseMesh({
    time: "2026-11-22T09:30:00Z",
    mesh: { open: true, listen: ["0.0.0.0:4030"], epoch: 2, version: 7, problems: ["a twin", 7] },
    discovery: [{ name: "scope.weave.local", state: "no such name", addresses: null }, { state: "nameless" }],
    peers: [
      { id: "12D3KooWabcdef", host: "a", agent: "scope/0.1.0", life: "live", lastHeardMs: 0, isSelf: true },
      {
        id: "b",
        life: "gone",
        lastHeardMs: 120_000,
        lag: 3,
        addresses: ["192.0.2.7:4030"],
        link: { address: "192.0.2.7:4030", direction: "incoming", rttMs: null, bytesIn: 10, bytesOut: 20 },
      },
      { id: "c", life: "resting", link: null, lag: -1 },
      { host: "no id" },
    ],
  });
  expect(mesh).toMatchObject({
    open: true,
    listen: ["0.0.0.0:4030"],
    problems: ["a twin", "7"],
    names: [{ name: "scope.weave.local", addresses: [] }],
  });
  const rows = mesh?.peers.map(({ host, liveness, heardAtMs, lag, link, isSelf }) => [
    host,
    liveness,
    NOW - heardAtMs,
    lag,
    link && [link.incoming, link.rttMs, link.bytesIn],
    isSelf,
  ]);
  expect(rows).toEqual([
    ["a", "live", 0, 0, null, true],
    ["", "gone", 120_000, 3, [true, null, 10], false],
    ["", "suspect", 0, 0, null, false],
  ]);
  const ofService = parseMesh({ peers: [{ id: "d", link: { address: "192.0.2.7:0" } }] });
  expect(ofService?.peers[0]?.link?.address).toBe("192.0.2.7");
  expect(parseMesh("x")).toBeNull();
  expect(parseMesh({})).toMatchObject({ open: false, listen: [], problems: [], names: [], peers: [] });
});

test("peer counts are parsed, and missing ones are zero", () => {
  expect(parsePeerCounts({ live: 3, suspect: "1", gone: 1.5, undead: 9 })).toEqual({
    live: 3,
    suspect: 1,
    gone: 1,
  });
  for (const raw of [undefined, null, [], "x"]) expect(parsePeerCounts(raw)).toEqual(NO_PEERS);
});

test("peer ids and versions are shortened", () => {
  expect(shortId("12D3KooWabcdef")).toBe("…abcdef");
  expect(["scope/0.1.0", "other/2", ""].map(versionOf)).toEqual(["0.1.0", "other/2", ""]);
});

test("the clock offset is that of the peer, and response times do not change it", () => {
  const hour = 3_600_000;
  const cases: [string, number, number, number][] = [
    ["no difference", 0, NOW - 300, 0],
    ["an hour ahead", 0, NOW + hour, hour],
    ["an hour behind", 0, NOW - hour, -hour],
    ["still an hour ahead, slower response", hour, NOW + hour - 900, hour],
    ["corrected clock", hour, NOW + 20, 0],
    ["no time in the response", hour, NaN, hour],
  ];
  for (const [what, before, peerMs, want] of cases) expect(clockOffset(before, peerMs, NOW), what).toBe(want);
  const peer = parsePeer({ id: "p", time: new Date(NOW + hour).toISOString() });
  if (!peer) throw new Error("no peer");
  expect(reduce(INITIAL, { type: "peer", peer, atMs: NOW }).clockOffsetMs).toBe(hour);
});
