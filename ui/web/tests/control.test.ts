import { expect, test } from "vitest";
import { actionStrings } from "../src/features/control/action-strings";
import {
  isComplete,
  parseActions,
  targetOf,
  type Change,
  type Run,
  type Target,
} from "../src/core/model/control";
import { httpsAddress } from "../src/core/net/login";
import { changeUrl } from "../src/core/net/control";
import { node } from "./fixtures";

const HOSTS = [{ id: "peer;<host>", label: "db1", topologyId: "hosts" }];
const RUN: Run = { state: "", uptimeSeconds: null };

test("containers, processes and hosts can be controlled, and nothing else", () => {
  const place = { host: "peer", hostName: "db1", run: RUN };
  const cases: [string, string, Target | null][] = [
    ["containers", "4f5e;<container>", { kind: "container", id: "4f5e", name: "4f5e;<container>", ...place }],
    ["processes", "peer;12", { kind: "process", id: "12", name: "peer;12", ...place }],
    ["processes", "other;12", null],
    ["containers", "service-db", null],
    ["containers-by-image", "nginx;<container_image>", null],
  ];
  for (const [topologyId, id, want] of cases)
    expect(targetOf(topologyId, node(id, { parents: HOSTS })), id).toEqual(want);
  expect(targetOf("hosts", node("peer;<host>", { label: "db1" }))).toEqual({
    kind: "host",
    id: "",
    name: "db1",
    ...place,
  });
  expect(targetOf("containers", node("4f5e;<container>")), "without a host").toBeNull();
});

test("HTTPS is on the port of the page, or on the port that the peer names", () => {
  const cases = [
    ["http://db1:8080/", "https://db1:8080/"], // port 8080 is forwarded to the peer
    ["http://db1/", "https://db1:4040/"],
  ];
  for (const [page = "", want] of cases) expect(httpsAddress(page, 4040, null)).toBe(want);
});

test("a slow change is complete when the container shows it", () => {
  const running = (uptimeSeconds: number): Run => ({ state: "Running", uptimeSeconds });
  const exited: Run = { state: "Exited (137)", uptimeSeconds: null };
  const cases: [Change, Run, Run, boolean][] = [
    ["stop", running(60), running(80), false],
    ["stop", running(60), exited, true],
    ["start", exited, running(0), true],
    ["restart", running(60), running(80), false],
    ["restart", running(60), exited, false],
    ["restart", running(60), running(1), true],
  ];
  for (const [change, before, now, want] of cases)
    expect(isComplete(change, before, now), `${change}, then ${now.state}`).toBe(want);
});

test("a signal names the process by its start time, whether the host sends this as a number or a text", () => {
  const target = targetOf("processes", node("peer;12", { parents: HOSTS }));
  if (!target) throw new Error("no target");
  for (const started of [123456, "123456"]) {
    const [action] = parseActions([{ id: "signal", label: "Send a signal", isAllowed: true, started }]);
    if (!action) throw new Error("no action");
    expect(changeUrl("http://peer/", target, "signal", { signal: "HUP", started: action.started })).toBe(
      "http://peer/api/hosts/peer/processes/12/signal?signal=HUP&started=123456",
    );
  }
});

test.each([
  [[], "No client was seen recently."],
  [["a"], "a uses it."],
  [["a", "b", "c"], "a, b and c use it."],
  [["a", "b", "c", "d", "e"], "a, b and 3 more use it."],
])("a confirmation names the clients %j", (names, sentence) => {
  expect(actionStrings.clients(names)).toBe(sentence);
});
