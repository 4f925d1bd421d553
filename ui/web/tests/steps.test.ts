import { afterEach, expect, test, vi } from "vitest";
import { EMPTY_MODEL, nextModel, type MapModel } from "../src/core/overview/map-model";
import type { NodeSummary } from "../src/core/protocol/protocol";
import { reduce } from "../src/core/model/state";
import { JobQueue, type Steps } from "../src/core/steps";
import { chain, finish } from "./fixtures";

afterEach(() => vi.restoreAllMocks());

test("a long job pauses for other tasks, and the next job waits for its end", async () => {
  let nowMs = 0;
  vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  const log: string[] = [];
  const jobs = new JobQueue();
  function* slow(name: string, done: () => void): Steps {
    for (const step of [1, 2]) {
      log.push(`${name}${step}`);
      // A microtask runs only when the task has ended.
      queueMicrotask(() => log.push("pause"));
      nowMs += 20;
      yield;
    }
    done();
  }
  await Promise.all(["a", "b"].map((name) => new Promise<void>((done) => jobs.add(slow(name, done)))));
  expect(log.join(" ")).toBe("a1 pause a2 pause b1 pause b2 pause");
});

function withNodes(before: MapModel, nodes: NodeSummary[]): MapModel {
  const diff = { reset: false, nodes, remove: [], edgeStats: before.state.edgeStats };
  const state = reduce(before.state, { type: "diff", topologyId: before.state.view.topologyId, diff });
  return finish(nextModel(before, { ...before, state }));
}

test("only new nodes or edges make the model fold the map again", () => {
  const first = withNodes(EMPTY_MODEL, chain("a>b c"));
  const same = withNodes(first, chain("a>b"));
  expect(same.mapNodes).not.toBe(first.mapNodes);
  expect(same.folded).toBe(first.folded);
  expect(same.mapGraph).toBe(first.mapGraph);
  const changed = withNodes(same, chain("c>b"));
  expect(changed.mapGraph.of("b").clients).toEqual(["a", "c"]);
});
