import { describe, expect, it } from "vitest";
import { parseDetail } from "../src/core/protocol/node-details";
import { BOX_PX_MIN, boxesOf, withoutOutside } from "../src/features/resources/boxes";
import { Matches } from "../src/features/resources/matches";
import { FirstOrder } from "../src/features/resources/order";
import { amountOf, linesOf } from "../src/features/resources/texts";
import { excessOf, usageOf, type Resource, type Usage } from "../src/features/resources/usage";

/** A value for both resources: percent of all CPUs, and bytes of 100. */
type Value = number | null;

interface Machine {
  cpus?: number;
  used: Value;
  containers?: Record<string, Value>;
  /** Each name is that of the container, a slash, and that of the process. */
  processes?: Record<string, Value>;
}

function usage(
  { cpus = 4, used, containers = {}, processes = {} }: Machine,
  resource: Resource = "memory",
): Usage {
  const node = (id: string, value: Value, metrics: string[], parent = "") => ({
    id,
    metrics: metrics.map((metric) => ({ id: metric, value, valueEmpty: value === null, max: 100 })),
    parents: [{ id: parent, topologyId: "containers" }],
  });
  const host = parseDetail({
    node: {
      ...node("alpha", used, ["host_cpu_usage_percent", "host_mem_usage_bytes"]),
      metadata: [{ id: "host_cpus", value: String(cpus) }],
      children: [
        {
          topologyId: "containers",
          nodes: Object.entries(containers).map(([id, value]) =>
            node(id, value, ["docker_cpu_total_usage", "docker_memory_usage"]),
          ),
        },
        {
          topologyId: "processes",
          nodes: Object.entries(processes).map(([id, value]) =>
            node(id, value, ["process_cpu_usage_percent", "process_memory_usage_bytes"], id.split("/")[0]),
          ),
        },
      ],
    },
  });
  if (!host) throw new Error("the details have a node");
  return usageOf(host, resource);
}

/** Each box as its ids, its left edge and its width. */
const drawn = (host: Usage, width = 1000): [string, number, number][] =>
  boxesOf(host, width).map((box) => [
    box.parts.map(({ id }) => id).join("+"),
    Math.round(box.left),
    Math.round(box.width),
  ]);

describe("usage", () => {
  it("counts CPU in cores, so that hosts of different sizes can be compared", () => {
    const [small, large] = [usage({ cpus: 2, used: 50 }, "cpu"), usage({ cpus: 64, used: 25 }, "cpu")];
    expect(amountOf(small, "cpu")).toBe("1 core of 2 cores · 50 %");
    expect(amountOf(large, "cpu")).toBe("16 cores of 64 cores · 25 %");
    expect(amountOf({ value: 0.00123, capacity: null }, "cpu")).toBe("0.0012 cores");
  });

  it("does not claim that everything is outside of containers if these have no values", () => {
    expect(usage({ used: 40, containers: { web: null }, processes: { "web/a": null } }).parts).toEqual([]);
  });

  it("says that the rest includes the containers without a value", () => {
    const host = usage({ used: 40, containers: { web: 10, db: null } });
    const outside = boxesOf(host, 1000).at(-1);
    expect(outside && linesOf(outside, host, "memory").join()).toContain("1 container without a value");
  });
});

describe("boxes", () => {
  it("puts processes below their container, and those of services below the rest of the host", () => {
    const host = usage({ used: 50, containers: { web: 20, db: 10 }, processes: { "web/a": 15, "ssh/d": 5 } });
    expect(drawn(host)).toEqual([
      ["web", 0, 400],
      ["web/a", 0, 300],
      ["db", 400, 200],
      ["outside", 600, 400],
      ["ssh/d", 600, 100],
    ]);
  });

  it("shrinks parts that exceed their parent, and says so", () => {
    const host = usage({ used: 20, containers: { db: 10 }, processes: { "db/a": 9, "db/b": 6 } });
    expect(drawn(host).slice(0, 3)).toEqual([
      ["db", 0, 500],
      ["db/a", 0, 300],
      ["db/b", 300, 200],
    ]);
    const [container, process] = boxesOf(host, 1000).map((box) => linesOf(box, host, "memory").join("|"));
    expect(container).not.toContain("drawn smaller");
    expect(process).toMatch(/\|9 B .*2 processes is 15 B, but the whole is 10 B/);
  });

  it("leaves nothing outside if the containers exceed their host", () => {
    const host = usage({ used: 10, containers: { web: 15, db: 5 } });
    expect(drawn(host)).toEqual([
      ["web", 0, 750],
      ["db", 750, 250],
    ]);
    expect(excessOf(host)).toBe(20);
  });

  it("joins tiny parts to one box that can be hit, and magnifies them on request", () => {
    const host = usage({ used: 50, containers: { a: 0.3, b: 0.1, c: 0 } });
    expect(drawn(host)).toEqual([
      ["a+b+c", 0, BOX_PX_MIN],
      ["outside", BOX_PX_MIN, 1000 - BOX_PX_MIN],
    ]);
    expect(drawn(withoutOutside(host)).map(([ids]) => ids)).toEqual(["a", "b", "c"]);
  });

  it("shows the containers of a host that uses nothing", () => {
    expect(drawn(usage({ used: 0, containers: { a: 0, b: 0 } }))).toEqual([["a+b", 0, BOX_PX_MIN]]);
  });
});

it("keeps the order when values change, and inserts new nodes by their size", () => {
  const order = new FirstOrder();
  const ids = (containers: Record<string, Value>): string[] =>
    order.sorted(usage({ used: 90, containers }).parts).map(({ id }) => id);
  expect(ids({ a: 1, b: 9, c: null })).toEqual(["b", "a", "c", "outside"]);
  expect(ids({ a: 20, b: 2, c: 10, d: 5 })).toEqual(["c", "b", "d", "a", "outside"]);
});

it("highlights a found container, and keeps its host and its processes visible", () => {
  const host = usage({ used: 50, containers: { web: 20, db: 10 }, processes: { "web/a": 5, "db/b": 5 } });
  const all = [host, ...boxesOf(host, 1000).flatMap(({ parts }) => parts)];
  const matches = new Matches(new Set(["web"]), new Map());
  expect(all.filter((one) => matches.finds(one)).map(({ id }) => id)).toEqual(["web"]);
  expect(all.filter((one) => matches.concerns(one)).map(({ id }) => id)).toEqual(["alpha", "web", "web/a"]);
});
