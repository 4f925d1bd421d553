import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Graph } from "../src/model/graph";
import { Arrivals, EDGE_WAIT_MS } from "../src/scene/arrivals";
import { byId, chain } from "./fixtures";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function ready(arrivals: Arrivals, text: string): string[] {
  const nodes = byId(chain(text));
  return [...arrivals.ready(nodes, new Graph(nodes)).keys()];
}

test("a new node gets its place together with its first edge", () => {
  const onDue = vi.fn();
  const arrivals = new Arrivals(onDue);
  arrivals.add(["web"]);
  expect(ready(arrivals, "web db")).toEqual(["db"]);
  expect(ready(arrivals, "web>db")).toEqual(["web", "db"]);
  expect(ready(arrivals, "web db"), "it stays without the edge").toEqual(["web", "db"]);
  vi.runAllTimers();
  expect(onDue).not.toHaveBeenCalled();
});

test("a new node without edges gets its place after a moment", () => {
  const onDue = vi.fn();
  const arrivals = new Arrivals(onDue);
  arrivals.add(["idle"]);
  vi.advanceTimersByTime(EDGE_WAIT_MS - 1);
  expect(ready(arrivals, "idle db")).toEqual(["db"]);
  vi.advanceTimersByTime(1);
  expect(onDue).toHaveBeenCalledOnce();
  expect(ready(arrivals, "idle db")).toEqual(["idle", "db"]);
});
