import { expect, test } from "vitest";
import { fold } from "../src/core/overview/folding";
import { SeriesTracker, withSeries } from "../src/core/overview/series";
import { byId, node, finish, graphOf } from "./fixtures";

/**
 * The names on the map after some events. `3+curl1` starts a process `curl` at second 3, `5-curl1` ends it, and `9=` only lets the
 * time pass. The result has the nodes that connect to `web`. Processes with a number above 6 connect to nothing. `api` and `job`
 * are containers of Compose, and `job` is a one-off container.
 */
function mapAfter(events: string): string {
  const nodes = byId([node("web")]);
  const tracker = new SeriesTracker();
  for (const event of events.split(" ")) {
    const [second, sign, id = ""] = event.split(/([-+=])/);
    const fields = {
      rank: id.replace(/\d/, ""),
      adjacency: /[7-9]/.test(id) ? [] : ["web"],
      parents: [{ id: "tokyo" }],
      label: id.replace("job", "shop-api-run-"),
      metadata: /api|job/.test(id) ? [{ id: "compose_service", label: "Service", value: "api" }] : [],
    };
    const diff = {
      reset: false,
      nodes: sign === "+" ? [node(id, fields)] : [],
      remove: sign === "-" ? [id] : [],
      edgeStats: new Map(),
    };
    tracker.apply(nodes, diff, 1000 * Number(second));
    for (const added of diff.nodes) nodes.set(added.id, added);
    for (const removed of diff.remove) nodes.delete(removed);
  }
  const { shown } = finish(
    fold(withSeries(nodes, tracker.shown), graphOf(nodes), "none", { series: tracker.shown }),
  );
  return [...shown.values()]
    .filter(({ adjacency }) => adjacency.includes("web"))
    .map(({ label }) => label)
    .join(", ");
}

test.each([
  ["one run leaves nothing behind", "0+curl1 2-curl1", ""],
  ["the second run makes a series", "0+curl1 2-curl1 10+curl2", "curl ×2"],
  ["a series stays between its runs", "0+curl1 2-curl1 10+curl2 12-curl2 70=", "curl ×2"],
  ["runs can overlap", "0+curl1 1+curl2 2-curl1 3+curl3 4-curl2", "curl ×3"],
  ["a series ends after a long pause", "0+curl1 2-curl1 10+curl2 12-curl2 200=", ""],
  ["another program is no member", "0+curl1 2-curl1 10+wget1", "wget1"],
  ["a process that stays leaves the series", "0+curl1 2-curl1 10+curl2 40=", "curl2"],
  ["an old edge disappears", "0+curl1 2-curl1 100+curl7 102-curl7 200+curl8 202-curl8", ""],
  ["a process that stays takes its edge along", "0+curl7 1-curl7 2+curl8 3-curl8 4+curl1 40=", "curl1"],
  ["a successor that stays ends the series", "0+pod1 2-pod1 3+pod2 5-pod2 6+pod7 40=", ""],
  ["replicas that are replaced at once are no series", "0+api1 2-api1 3+api2 5-api2 6+api7", ""],
  ["one-off containers of a service are a series", "0+job1 2-job1 10+job2", "job ×2"],
  ["long runs are no series", "0+curl1 60-curl1 61+curl2", "curl2"],
])("%s", (_, events, want) => {
  expect(mapAfter(events)).toBe(want);
});
