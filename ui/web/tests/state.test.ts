import { expect, test } from "vitest";
import { NO_EDGE_STATS } from "../src/core/protocol/edges";
import type { Diff } from "../src/core/protocol/live";
import { parseTopologies } from "../src/core/protocol/protocol";
import { defaultTopology, INITIAL, NODES_MAX, reduce, type State } from "../src/core/model/state";
import { EMPTY_VIEW } from "../src/core/model/url";
import { byId, chain, node } from "./fixtures";

const VIEW = { ...EMPTY_VIEW, topologyId: "containers" };

function showing(text: string): State {
  return { ...INITIAL, view: VIEW, nodes: byId(chain(text)), loaded: true };
}

function diff(fields: Partial<Diff>): Diff {
  return { reset: false, nodes: [], remove: [], edgeStats: NO_EDGE_STATS, ...fields };
}

test("a diff changes the nodes, and the structure only if nodes, names or edges change", () => {
  const cases: [string, string, Diff, string[], boolean][] = [
    ["a node is added", "a>b", diff({ nodes: [node("c")] }), ["a", "b", "c"], true],
    ["a node is removed", "a>b", diff({ remove: ["b"] }), ["a"], true],
    ["an unknown node is removed", "a>b", diff({ remove: ["x"] }), ["a", "b"], false],
    [
      "a label changes",
      "a>b",
      diff({ nodes: [node("a", { label: "A", adjacency: ["b"] })] }),
      ["a", "b"],
      true,
    ],
    ["an edge is added", "a b", diff({ nodes: [node("a", { adjacency: ["b"] })] }), ["a", "b"], true],
    ["an edge is removed", "a>b", diff({ nodes: [node("a")] }), ["a", "b"], true],
    ["an unknown node is added", "a", diff({ nodes: [node("z")] }), ["a", "z"], true],
    ["a known node is replaced", "a>b", diff({ nodes: [node("b")] }), ["a", "b"], false],
    ["a reset with the same nodes", "a>b", diff({ reset: true, nodes: chain("a>b") }), ["a", "b"], false],
    [
      "a reset with fewer nodes",
      "a>b",
      diff({ reset: true, nodes: [node("a", { adjacency: ["b"] })] }),
      ["a"],
      true,
    ],
    [
      "a reset with other nodes",
      "a b",
      diff({ reset: true, nodes: [node("x"), node("y")] }),
      ["x", "y"],
      true,
    ],
    ["an empty diff", "a", diff({}), ["a"], false],
  ];
  for (const [what, before, change, ids, structural] of cases) {
    const state = showing(before);
    const next = reduce(state, { type: "diff", topologyId: "containers", diff: change });
    expect([...next.nodes.keys()].sort(), what).toEqual(ids);
    expect(next.structure !== state.structure, what).toBe(structural);
  }
});

test("a diff does not modify the previous state", () => {
  const state = showing("a>b");
  reduce(state, {
    type: "diff",
    topologyId: "containers",
    diff: diff({ remove: ["a"], nodes: [node("c")] }),
  });
  expect([...state.nodes.keys()]).toEqual(["a", "b"]);
});

test("a node that does not fit on the map is counted once", () => {
  const many = Array.from({ length: NODES_MAX }, (_, i) => node(`n${i}`));
  const steps: [Partial<Diff>, number][] = [
    [{ reset: true, nodes: [...many, node("x"), node("y")] }, 2],
    [{ nodes: [node("x"), node("y")] }, 2],
    [{ remove: ["x"] }, 1],
    [{ remove: ["n0"], nodes: [node("y")] }, 0],
  ];
  let state = showing("a");
  for (const [change, want] of steps) {
    state = reduce(state, { type: "diff", topologyId: "containers", diff: diff(change) });
    expect([state.nodes.size, state.leftOut.size]).toEqual([NODES_MAX, want]);
  }
});

test("a diff of another topology is ignored", () => {
  const state = showing("a");
  expect(reduce(state, { type: "diff", topologyId: "hosts", diff: diff({ reset: true }) })).toBe(state);
});

test("the nodes stay when the connection is lost", () => {
  const lost = reduce(showing("a>b"), { type: "linkLost", retryAtMs: 5 });
  expect(lost.nodes.size).toBe(2);
  expect(lost.link).toEqual({ status: "lost", retryAtMs: 5 });
  expect(reduce(lost, { type: "linkUp" }).link).toEqual({ status: "live" });
});

test("another topology starts empty, but new options keep the nodes", () => {
  const state = showing("a>b");
  const options = reduce(state, { type: "view", view: { ...VIEW, options: { system: "all" } } });
  expect([options.nodes.size, options.loaded, options.options]).toEqual([2, true, {}]);
  const response = { type: "diff", topologyId: "containers", diff: diff({ reset: true }) } as const;
  expect(reduce(options, response).options, "the options that the nodes belong to").toEqual({
    system: "all",
  });
  const other = reduce(state, { type: "view", view: { ...VIEW, topologyId: "hosts" } });
  expect([other.nodes.size, other.loaded]).toEqual([0, false]);
});

test("details belong to the card on top", () => {
  const card = { topologyId: "containers", id: "a" };
  const open = reduce(showing("a>b"), { type: "view", view: { ...VIEW, cards: [card] } });
  expect(open.detail).toEqual({ status: "loading", card });
  const detail = { ...node("a"), children: [], connections: [], ports: [], tables: [] };
  const shown = reduce(open, { type: "detail", card, node: detail });
  expect(shown.detail).toEqual({ status: "shown", card, node: detail });
  expect(reduce(shown, { type: "detail", card, node: null }).detail).toEqual({
    status: "gone",
    card,
    node: detail,
  });
  expect(reduce(shown, { type: "detail", card: { ...card, id: "b" }, node: null })).toEqual(shown);
  expect(reduce(shown, { type: "view", view: VIEW }).detail).toEqual({ status: "none" });
});

test("the default topology is the preferred one that has nodes", () => {
  const list = (counts: Record<string, number>) =>
    parseTopologies(
      Object.entries(counts).map(([id, nodes], rank) => ({
        url: `/api/topology/${id}`,
        rank,
        stats: { node_count: nodes },
      })),
    );
  const cases: [Record<string, number>, string][] = [
    [{ processes: 9, containers: 4, hosts: 1 }, "containers"],
    [{ processes: 9, containers: 0, hosts: 1 }, "processes"],
    [{ processes: 0, containers: 0, hosts: 1 }, "hosts"],
    [{ processes: 0, containers: 0, hosts: 0 }, "containers"],
    [{ pods: 2, workloads: 1, containers: 4 }, "workloads"],
    [{ pods: 0, workloads: 1, containers: 4 }, "containers"],
    [{ odd: 0 }, "odd"],
    [{}, ""],
  ];
  for (const [counts, want] of cases)
    expect(defaultTopology(list(counts)), JSON.stringify(counts)).toBe(want);
});
