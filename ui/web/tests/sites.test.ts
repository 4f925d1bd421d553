import { expect, test } from "vitest";
import { barOf, formatUptime, parseSites, viewOf } from "../src/features/sites/sites";

test("an uptime is never rounded up", () => {
  expect([1, 1 - 1e-12, 0.57, 0].map(formatUptime)).toEqual(["100 %", "99.99 %", "57 %", "0 %"]);
});

test("a bar shows a short outage, and time without checks is not up", () => {
  expect(barOf({ upSeconds: 0, downSeconds: 0 })).toEqual({ up: 0, down: 0 });
  expect(barOf({ upSeconds: 60, downSeconds: 0 })).toEqual({ up: 15, down: 0 });
  expect(barOf({ upSeconds: 43_200, downSeconds: 0 })).toEqual({ up: 50, down: 0 });
  expect(barOf({ upSeconds: 86_399, downSeconds: 1 })).toEqual({ up: 85, down: 15 });
});

test("missing figures and new states are unknown", () => {
  const sites = parseSites({ sites: [{}, { url: "tcp://db:5432", state: "new", uptimeDay: 0 }] });
  expect(sites).toMatchObject([{ state: "unknown", uptimeDay: 0, uptimeMonth: null, workload: null }]);
});

test("a workload without a container is found by its name", () => {
  const program = { name: "db1/nginx", host: "peer", container: "" };
  expect(viewOf(program)).toEqual({ topologyId: "processes", query: '"nginx"' });
  expect(viewOf({ ...program, host: "" }).topologyId).toBe("workloads");
});
