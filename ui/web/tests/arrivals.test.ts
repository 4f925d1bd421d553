import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { fold, MapNodes, NOTHING_SHOWN } from "../src/core/overview/folding";
import { Arrivals, EDGE_WAIT_MS } from "../src/map/view/arrivals";
import { byId, finish, node, graphOf } from "./fixtures";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/**
 * Returns a function that changes the containers of a map, and returns the labels of the nodes that get a place. The first map has only
 * `db`. `web>db` is a client of `db`, and `web#2` is a container with the name of `web` and another id.
 */
function mapWith(onDue = (): void => undefined): (text: string) => string[] {
  const arrivals = new Arrivals(onDue);
  let before = NOTHING_SHOWN;
  const show = (text: string): string[] => {
    const containers = text.split(" ").map((word) => {
      const [id = "", ...adjacency] = word.split(">");
      return node(id, { label: id.split("#")[0], rank: "app", parents: [{ id: "h;<host>" }], adjacency });
    });
    const all = byId(containers);
    const folding = finish(fold(all, graphOf(all), "none"));
    const nodes = finish(new MapNodes(folding).of(all));
    arrivals.update(before, folding);
    before = folding;
    return [...arrivals.ready(nodes, graphOf(nodes), folding).values()].map(({ label }) => label);
  };
  show("db");
  return show;
}

test("a new node gets its place together with its first edge", () => {
  const onDue = vi.fn();
  const show = mapWith(onDue);
  expect(show("web db")).toEqual(["db"]);
  expect(show("web>db db")).toEqual(["web", "db"]);
  expect(show("web db"), "it stays without the edge").toEqual(["web", "db"]);
  vi.runAllTimers();
  expect(onDue).not.toHaveBeenCalled();
});

test("a new node without edges gets its place after a moment", () => {
  const onDue = vi.fn();
  const show = mapWith(onDue);
  show("idle db");
  vi.advanceTimersByTime(EDGE_WAIT_MS - 1);
  expect(show("idle db")).toEqual(["db"]);
  vi.advanceTimersByTime(1);
  expect(onDue).toHaveBeenCalledOnce();
  expect(show("idle db")).toEqual(["idle", "db"]);
});

test("a recreated container does not wait, because it gets its old place", () => {
  const show = mapWith();
  show("web>db db");
  expect(show("web#2 db")).toEqual(["web", "db"]);
  show("db");
  expect(show("web#3 db"), "after a break").toEqual(["web", "db"]);
});

test("a stack of new nodes waits as long as its first member, and then stays", () => {
  const show = mapWith();
  show("job-1 db");
  vi.advanceTimersByTime(EDGE_WAIT_MS - 1);
  expect(show("job-1 job-2 db")).toEqual(["db"]);
  vi.advanceTimersByTime(1);
  expect(show("job-1 job-2 db")).toEqual(["job ×2", "db"]);
  expect(show("job-2 job-3 db")).toEqual(["job ×2", "db"]);
});
